//! Makes mistakes in the library, one at a time, and runs the tests. See `scripts/mistakes/run
//! --help`.

mod change;
mod generate;
mod named;
mod recorded;
mod suites;
mod survey;
mod switchboard;

use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Default)]
pub(crate) struct Options {
    pub(crate) named: bool,
    pub(crate) check: bool,
    pub(crate) list: bool,
    pub(crate) record: bool,
    pub(crate) explained: bool,
    pub(crate) unexplained: bool,
    pub(crate) live: bool,
    pub(crate) seed: Option<u64>,
    pub(crate) share: Option<u64>,
    pub(crate) at_once: Option<usize>,
    pub(crate) words: Vec<String>,
}

fn main() -> ExitCode {
    let root = PathBuf::from(std::env::args().nth(1).expect("run says where the project is"));
    let mut options = Options::default();
    let mut arguments = std::env::args().skip(2);
    while let Some(argument) = arguments.next() {
        let mut number = || arguments.next().and_then(|value| value.parse().ok());
        match argument.as_str() {
            "--named" => options.named = true,
            "--check" => options.check = true,
            "--list" => options.list = true,
            "--record" => options.record = true,
            "--explained" => options.explained = true,
            "--unexplained" => options.unexplained = true,
            "--live" => options.live = true,
            "--seed" => options.seed = number(),
            "--share" => options.share = number(),
            "--at-once" => options.at_once = number().map(|it| it.max(1) as usize),
            word if !word.starts_with('-') => options.words.push(word.to_owned()),
            other => {
                eprintln!("mistakes: what is {other}? See --help");
                return ExitCode::from(2);
            }
        }
    }
    let passed = if options.check || options.named {
        named::run(&root, &options)
    } else {
        survey::run(&root, &options)
    };
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
