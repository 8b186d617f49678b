use clap::Args;
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;

/// Print who the server says you are: SCHEME:USER, one per line
///
/// ACLs refer to you by these names.
#[derive(Args, Debug)]
pub(crate) struct WhoAmI {}

#[derive(Serialize)]
struct Identity<'a> {
    scheme: &'a str,
    user: &'a str,
}

impl WhoAmI {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        for identity in context.client()?.who_am_i()? {
            let scheme = identity.scheme.as_str();
            let user = identity.user.as_str();
            context.output.record(&Identity { scheme, user }, format_args!("{scheme}:{user}"))?;
        }
        Ok(())
    }
}
