//! The job that the runner sends to a seed's process, and the outcome that comes back, as text.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// An index into the scenarios. The index after the last scenario selects the self-test.
    pub(crate) scenario: usize,
    pub(crate) seed: u64,
    /// The names of the only faults that may happen. `None` allows all faults.
    pub(crate) faults: Option<Vec<String>>,
    /// How many events a failure reports. 0 also turns off the thread dump.
    pub(crate) max_events: usize,
}

impl Job {
    pub(crate) fn encode(&self) -> String {
        let faults = self.faults.as_ref().map_or_else(|| "*".into(), |faults| faults.join(","));
        format!("{} {} {} {faults}\n", self.scenario, self.seed, self.max_events)
    }

    pub(crate) fn decode(line: &str) -> Option<Self> {
        let mut fields = line.strip_suffix('\n')?.splitn(4, ' ');
        Some(Self {
            scenario: fields.next()?.parse().ok()?,
            seed: fields.next()?.parse().ok()?,
            max_events: fields.next()?.parse().ok()?,
            faults: Some(fields.next()?).filter(|faults| *faults != "*").map(split_faults),
        })
    }
}

pub(crate) fn split_faults(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SeedOutcome {
    /// A hash of the thread switches, their times, and the messages.
    pub(crate) digest: u64,
    pub(crate) virtual_nanos: u64,
    pub(crate) switches: u64,
    /// The name and the description of each fault that has happened.
    pub(crate) faults: Vec<(String, String)>,
    /// For each `Sim::sometimes` check, whether its condition was ever true.
    pub(crate) reached: BTreeMap<String, bool>,
    /// The check that has failed, and the message.
    pub(crate) failure: Option<(String, String)>,
    /// The last events before a failure, and what the threads wait for.
    pub(crate) details: String,
}

/// Returns a record: one line, whose fields may contain anything but control characters 0 to 2.
pub(crate) fn encode_record(fields: &[&str]) -> String {
    let escape = |field: &&str| field.replace(['\x01', '\x02'], "\u{fffd}").replace('\n', "\x02");
    fields.iter().map(escape).collect::<Vec<_>>().join("\x01") + "\n"
}

impl SeedOutcome {
    pub(crate) fn encode(&self) -> String {
        let mut text = String::new();
        for (name, what) in &self.faults {
            text += &encode_record(&["fault", name, what]);
        }
        for (name, is_reached) in &self.reached {
            text += &encode_record(&["sometimes", name, &is_reached.to_string()]);
        }
        if let Some((check, message)) = &self.failure {
            text += &encode_record(&["failure", check, message, &self.details]);
        }
        let digest = self.digest.to_string();
        let virtual_nanos = self.virtual_nanos.to_string();
        let switches = self.switches.to_string();
        text + &encode_record(&["counts", &digest, &virtual_nanos, &switches])
    }

    /// Reads records, until the worker reports the end of the seed's process.
    pub(crate) fn read(from: &mut impl BufRead) -> io::Result<Self> {
        let mut outcome = Self::default();
        let mut is_complete = false;
        for line in from.lines() {
            let line = line?.replace('\x02', "\n");
            match line.split('\x01').collect::<Vec<_>>()[..] {
                ["fault", name, what] => outcome.faults.push((name.into(), what.into())),
                ["sometimes", name, is] => _ = outcome.reached.insert(name.into(), is == "true"),
                ["failure", check, message, details] => {
                    outcome.failure = Some((check.into(), message.into()));
                    outcome.details = details.into();
                }
                ["counts", digest, virtual_nanos, switches] => {
                    outcome.digest = digest.parse().unwrap_or(0);
                    outcome.virtual_nanos = virtual_nanos.parse().unwrap_or(0);
                    outcome.switches = switches.parse().unwrap_or(0);
                    is_complete = true;
                }
                ["error", why] => return Err(io::Error::other(why)),
                ["ended", status] => {
                    let crash = ("crash".into(), format!("the process has ended with {status}"));
                    if !is_complete {
                        outcome.failure.get_or_insert(crash);
                    }
                    return Ok(outcome);
                }
                _ => {}
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
