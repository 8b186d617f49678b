use std::collections::{BTreeMap, HashSet};

use serde::Deserialize;

use super::*;
use crate::recipes::value::codec::from_json;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Settings {
    #[serde(alias = "max")]
    limit: u32,
    #[serde(alias = "targets", skip_serializing_if = "BTreeMap::is_empty")]
    hosts: BTreeMap<String, Route>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    routes: Vec<Route>,
    #[serde(skip_serializing_if = "HashSet::is_empty")]
    tags: HashSet<u8>,
    #[serde(skip_serializing_if = "Route::is_default")]
    spare: Route,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Route {
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
}

impl Route {
    fn is_default(&self) -> bool {
        self.port.is_none()
    }
}

fn update(stored: &str, change: fn(&mut Settings)) -> Result<String, String> {
    let mut value: Settings = from_json(stored.as_bytes()).unwrap();
    change(&mut value);
    encode_update(stored.as_bytes(), &value).map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn update_keeps_unknown_members_as_text_and_drops_known_ones() {
    for (stored, expected) in [
        (r#"{"limit":1}"#, r#"{"limit":2}"#),
        (r#" {"max": 1, "routes": []}"#, r#"{"limit":2}"#),
        (
            r#"{"id":123456789012345678901234567890,"max":1}"#,
            r#"{"limit":2,"id":123456789012345678901234567890}"#,
        ),
        (r#"{"limit":1,"a\"b":{"c": [1.50]}}"#, r#"{"limit":2,"a\"b":{"c": [1.50]}}"#),
        (
            r#"{"limit":1,"hosts":{"a":{"port":null,"x":1,"y":2}}}"#,
            r#"{"limit":2,"hosts":{"a":{"x":1,"y":2}}}"#,
        ),
        (
            r#"{"limit":1,"routes":[{"x":1}, {"x":2}]}"#,
            r#"{"limit":2,"routes":[{"x":1}, {"x":2}]}"#,
        ),
    ] {
        assert_eq!(update(stored, |it| it.limit += 1).as_deref(), Ok(expected));
    }
    let from_default = update(r#"{"spare":{"x":1}}"#, |it| it.spare.port = Some(1));
    assert_eq!(from_default.as_deref(), Ok(r#"{"limit":0,"spare":{"port":1,"x":1}}"#));
    let with_set = update(r#"{"tags":[1,2,3,4,5,6,7,8],"x":1}"#, |it| it.limit += 1);
    assert!(with_set.unwrap().ends_with(r#","x":1}"#));
}

#[test]
fn unknown_members_go_with_their_parent() {
    let stored = r#"{"limit":1,"hosts":{"a":{"x":1},"b":{"x":2}}}"#;
    let updated = update(stored, |it| _ = it.hosts.remove("a"));
    assert_eq!(updated.as_deref(), Ok(r#"{"limit":1,"hosts":{"b":{"x":2}}}"#));
}

#[test]
fn update_fails_if_an_unknown_member_has_no_place() {
    let remove_first = |it: &mut Settings| _ = it.routes.remove(0);
    let known = update(r#"{"routes":[{"port":1},{"port":null}]}"#, remove_first);
    assert_eq!(known.as_deref(), Ok(r#"{"limit":0,"routes":[{}]}"#));
    let grown = update(r#"{"routes":[{"x":2}]}"#, |it| it.routes.push(Route { port: Some(1) }));
    assert_eq!(grown.as_deref(), Ok(r#"{"limit":0,"routes":[{"x":2},{"port":1}]}"#));
    update(r#"{"routes":[{"port":1},{"x":2}]}"#, remove_first).unwrap_err();
    update(r#"{"targets":{"a":{"x":1}}}"#, |_| {}).unwrap_err();
}

#[test]
fn floats_come_back_exactly_or_are_refused() {
    for number in (1..200).map(|n| f64::from(n) / 7.0 * 1.1) {
        assert_eq!(from_json(encode(&number).unwrap().as_bytes()), Ok(number));
    }
    assert_eq!(encode(&(None::<f64>, u128::MAX)), Ok(format!("[null,{}]", u128::MAX)));
    encode(&f64::NAN).unwrap_err();
    encode(&BTreeMap::from([("a", vec![Ok::<_, ()>(Some(f32::INFINITY))])])).unwrap_err();
}
