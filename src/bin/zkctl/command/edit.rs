use clap::Args;

use crate::context::Context;
use crate::draft::Draft;
use crate::failure::Failure;

/// Edit the data of a node in $VISUAL or $EDITOR, and write it if nobody else has changed it
/// meanwhile
#[derive(Args, Debug)]
pub(crate) struct Edit {
    /// The node
    path: String,
}

impl Edit {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, path) = (context.client()?, context.path(&self.path));
        let (data, stat) = client.get_data(&path)?;
        let Some(draft) = Draft::edit(&context.signals, &path, &data, stat)? else {
            return context.note(format_args!("{path}: nothing was changed"));
        };
        let Err((error, file)) = draft.write(client) else { return Ok(()) };
        if let Some(file) = file {
            context.note(format_args!("your text is in {}", file.display()))?;
        }
        Err(error.into())
    }
}
