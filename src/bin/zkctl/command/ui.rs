use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::servers::AdminArgs;
use crate::ui;

/// Show the tree, the nodes and the servers on the whole terminal
///
/// All keys are on the screen. Changes light up when they happen. Nothing is written without a
/// question, and with --read-only nothing can be written.
#[derive(Args, Debug)]
pub(crate) struct Ui {
    /// Only show this subtree
    #[arg(default_value = ".")]
    path: String,

    #[command(flatten)]
    admin: AdminArgs,
}

impl Ui {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        ui::run(context, &context.path(&self.path), self.admin)
    }
}
