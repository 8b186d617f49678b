//! The full-screen `ui`.

mod basics;
mod hang_up;
mod pastes;
mod questions;
