//! The port of a stopped member.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use zookeeper_blocking::testing::Ensemble;
use zookeeper_sim::check;

#[test]
fn stopped_member_refuses_and_keeps_its_port_even_if_its_operator_is_killed() {
    check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let member = &zk.members()[0];
        let operator = sim.process("operator", move || member.stop().unwrap());
        sim.eventually("it has stopped", Duration::from_secs(60), || operator.has_ended());
        operator.kill();
        let address = member.address();
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert_eq!(TcpListener::bind(address).unwrap_err().kind(), ErrorKind::AddrInUse);
        member.restart().unwrap();
        assert!(zk.client().unwrap().exists("/").unwrap().is_some());
    });
}
