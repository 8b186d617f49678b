//! The interactive `shell`. The folder `lines` tests its scripts.

mod basics;
mod history;
mod pastes;
mod signals;
