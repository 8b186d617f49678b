//! Lines of scripts, among them those of zkCli.sh.
