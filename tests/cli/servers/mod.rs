//! The commands that ask or change the servers, and servers of other kinds.

mod admin_server;
mod bench;
mod keeper;
mod operations;
mod several_addresses;
mod tls_ports;
