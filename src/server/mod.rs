//! A ZooKeeper ensemble without sockets, threads or a clock.
