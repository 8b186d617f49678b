//! zkctl as a process: its terminal, its pipes, its environment, and what interrupts it.

mod closed_pipes;
mod interactive;
mod interrupted;
mod outages;
mod unattended;
