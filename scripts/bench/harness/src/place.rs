//! The machine, and the CPUs on which the processes run.

use std::fs;
use std::process::{Command, Stdio};

use zk_bench::Result;

use crate::record;

/// The directory of RESULTS.md.
pub const HOME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[derive(Clone, Debug)]
pub enum Place {
    /// Client and server on one CPU: each hand-over is a context switch, and the rate is the
    /// inverse of their CPU time. The results vary little.
    Pinned(usize),
    /// On the CPUs that the kernel chooses.
    Free,
}

impl Place {
    /// Returns a command that runs there.
    pub fn command(&self, program: &[String]) -> Command {
        let mut words = vec![];
        if let Self::Pinned(cpu) = self {
            words = vec!["taskset".to_owned(), "-c".to_owned(), cpu.to_string()];
        }
        words.extend_from_slice(program);
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    }

    /// Moves a running process, with all its threads.
    pub fn take(&self, pid: u32) -> Result<()> {
        if let Self::Pinned(cpu) = self {
            let taskset = Command::new("taskset")
                .args(["-acp", &cpu.to_string(), &pid.to_string()])
                .stdout(Stdio::null())
                .status()?;
            if !taskset.success() {
                return Err("taskset failed".into());
            }
        }
        Ok(())
    }
}

/// The time, for the name of a directory.
pub fn time() -> Result<String> {
    say(&["date", "-u", "+%F-%H%M%S"])
}

pub fn facts(place: &Place) -> Result<Vec<(String, String)>> {
    let cpu = fs::read_to_string("/proc/cpuinfo")?;
    let model = cpu.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cpus = cpu.lines().filter(|line| line.starts_with("processor")).count();
    let placement = match place {
        Place::Pinned(cpu) => format!("client and server on CPU {cpu}"),
        Place::Free => "client and server where the kernel puts them".to_owned(),
    };
    let model =
        model.map_or("unknown", |(_, model)| model).replace("(R)", "").replace(" Processor", "");
    let fact = |name: &str, value: String| (name.to_owned(), value);
    Ok(vec![
        fact("date", say(&["date", "-u", "+%F %H:%M UTC"])?),
        fact(record::MACHINE, format!("{cpus} CPUs ({model})")),
        fact("kernel", say(&["uname", "-sr"])?),
        fact("placement", placement),
        fact("scheduling", scheduling()?),
    ])
}

/// Returns the policy and priority of this process, which all others inherit, such as "SCHED_RR 10".
fn scheduling() -> Result<String> {
    let said = say(&["chrt", "-p", &std::process::id().to_string()])?;
    Ok(said
        .lines()
        .filter_map(|line| Some(line.rsplit_once(": ")?.1))
        .collect::<Vec<_>>()
        .join(" "))
}

/// Returns the output of a command, without its last newline. Empty if it fails.
pub fn say(command: &[&str]) -> Result<String> {
    let output = Command::new(command[0]).args(&command[1..]).stderr(Stdio::null()).output()?;
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
