//! A ZooKeeper server in the process, for tests and development.
