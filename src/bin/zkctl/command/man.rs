use std::path::PathBuf;

use clap::{Args, CommandFactory};
use clap_mangen::Man as Page;

use crate::args;
use crate::context::Context;
use crate::failure::Failure;
use crate::text::help::topics;

/// Write the manual pages: zkctl(1), and one for each command, such as zkctl-get(1)
///
/// zkctl(1) also contains the topics of `zkctl help TOPIC`.
///
/// To install them: zkctl man ~/.local/share/man/man1
#[derive(Args, Debug)]
pub(crate) struct Man {
    /// The directory, which is created if it does not exist [default: print zkctl(1) to stdout]
    directory: Option<PathBuf>,
}

impl Man {
    pub(super) fn only_prints(&self) -> bool {
        self.directory.is_none()
    }

    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let definition = args::Args::command().after_long_help(topics::for_manual_page());
        let Some(directory) = self.directory else {
            let mut page = Vec::new();
            let rendered = Page::new(definition).render(&mut page);
            rendered.map_err(|error| Failure::io("manual page", error))?;
            return context.output.bytes(&page);
        };
        std::fs::create_dir_all(&directory)
            .and_then(|()| clap_mangen::generate_to(definition, &directory))
            .map_err(|error| Failure::io(directory.display(), error))
    }
}
