//! What a recipe hands back with its error.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// A value that a recipe hands back with its error. It may be a user's data, so no message shows it.
#[derive(Clone, Default)]
pub(crate) struct Attachment(Option<Arc<AssertUnwindSafe<Box<dyn Any + Send + Sync>>>>);

impl Attachment {
    pub(crate) fn new(value: impl Any + Send + Sync) -> Self {
        Self(Some(Arc::new(AssertUnwindSafe(Box::new(value)))))
    }

    pub(crate) fn get<T: Any>(&self) -> Option<&T> {
        self.0.as_ref()?.0.downcast_ref()
    }
}

/// It is no part of the operation that has failed.
impl PartialEq for Attachment {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Attachment {}
