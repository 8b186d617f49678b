//! The time limits of the recipes, on the embedded server.
