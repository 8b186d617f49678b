//! The parts that all families of recipes share, and how to add a recipe.
//!
//! | file | what it contains |
//! |---|---|
//! | [`target`] | what each recipe's handle contains: a client, a path, an ACL |
//! | [`inherited_acl`] | the ACL of a new node below a protected path |
//! | [`protected_node`] | an ephemeral node with a unique name, which is found again after a lost reply, and its fence |
//! | [`named_node`] | the same, with a given name |
//! | [`held_node`], [`node_probe`] | whether such a node is still held: the state of every guard |
//! | [`release`], [`lost_guards`] | who releases its node in the background: the drop, or the next acquisition |
//! | [`stop`] | how long a release waits, and how a holder is asked to stop |
//! | [`freshness`] | what `is_fresh` means |
//! | [`problem`], [`problem_log`] | the warnings about lasting mistakes that no call returns |
//! | [`name_style`] | node names in the styles of Kazoo and Curator |
//! | [`children`] | reading a node's children with their data |
//! | [`node_copy`] | replacing a node whose sequence numbers are used up |
//! | [`unwritten_node`] | the first value of a node that exists as an empty parent |
//! | [`overwrite`] | a write that a late write cannot undo |
//! | [`race`] | help for a call that keeps losing a race |
//! | [`worker`] | a background thread that belongs to a handle |
//! | [`waitable`] | a value that threads share, and whose changes they can wait for |
//! | [`clock`], [`json`], [`python_number`] | the time of day; the JSON and the numbers of Kazoo's and Curator's records |
//!
//! # Adding a recipe
//!
//! 1. Choose the family in `src/recipes` whose page answers the same question, and add a file
//!    there. A family may use the families of the layers below it, see `scripts/check-layers`.
//! 2. Hold a [`Target`](target::Target). Each public method runs as
//!    `self.target.run(deadline, label, |call| …)`, and each request goes through that
//!    [`Call`](crate::client::call::Call): it handles deadlines, cancels, lost connections and
//!    transient errors. Each write says whether it may be retried.
//!    The [label](crate::client::call::CallLabel) says whether the call waits for other clients.
//!    `barrier/single.rs` is a short example. A release runs inside [`stop::unless_silent`], and
//!    the acquisition of a guard inside [`lost_guards::acquire`].
//! 3. Follow the [rules](crate::recipes#rules-that-all-recipes-follow) of the API, and add a row to
//!    the family's page.
//! 4. Add a row to `tests/live/recipes/each_step.rs`: that test causes every kind of fault at each
//!    of the recipe's requests.

pub(crate) mod children;
pub(crate) mod clock;
pub(crate) mod freshness;
pub(crate) mod held_node;
pub(crate) mod inherited_acl;
pub(crate) mod json;
pub(crate) mod lost_guards;
pub(crate) mod name_style;
pub(crate) mod named_node;
pub(crate) mod node_copy;
mod node_probe;
pub(crate) mod overwrite;
pub(crate) mod problem;
pub(crate) mod problem_log;
pub(crate) mod protected_node;
pub(crate) mod python_number;
pub(crate) mod race;
mod release;
pub(crate) mod stop;
pub(crate) mod target;
pub(crate) mod unwritten_node;
pub(crate) mod waitable;
pub(crate) mod worker;
