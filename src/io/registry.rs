//! State that the handles of one client share if they use the same node.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

type Key = (TypeId, String);

/// Holds one value for each type and name. A value is removed when its last user drops it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registry(Arc<Mutex<BTreeMap<Key, Weak<dyn Any + Send + Sync>>>>);

/// A value of a [`Registry`].
pub(crate) struct Registered<T> {
    value: T,
    key: Key,
    registry: Registry,
}

impl Registry {
    /// Returns the value of this type and name, and creates it if there is none.
    pub(crate) fn get<T: Default + Send + Sync + 'static>(
        &self,
        name: String,
    ) -> Arc<Registered<T>> {
        let key = (TypeId::of::<T>(), name);
        let mut values = self.0.lock();
        let found = values.get(&key).and_then(Weak::upgrade).and_then(|it| it.downcast().ok());
        found.unwrap_or_else(|| {
            let value = T::default();
            let registry = self.clone();
            let new = Arc::new(Registered { value, key: key.clone(), registry });
            let weak = Arc::downgrade(&new);
            values.insert(key, weak);
            new
        })
    }
}

impl<T> Deref for Registered<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Drop for Registered<T> {
    fn drop(&mut self) {
        let mut values = self.registry.0.lock();
        // Another thread may already have registered a new value under this key.
        if values.get(&self.key).is_some_and(|value| value.strong_count() == 0) {
            values.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_shared_by_type_and_name_and_ends_with_its_last_user() {
        let registry = Registry::default();
        let get = |name: &str| registry.get::<Mutex<u8>>(name.to_owned());
        let first = get("/a");
        *first.lock() = 7;
        assert_eq!((*get("/a").lock(), *get("/b").lock()), (7, 0));
        assert_eq!(*registry.get::<Mutex<u16>>("/a".to_owned()).lock(), 0);
        assert_eq!(registry.0.lock().len(), 1);
        drop(first);
        assert!(registry.0.lock().is_empty());
    }
}
