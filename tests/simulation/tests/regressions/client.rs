//! Faults that the simulation has found, each caused by hand.
