//! The commands of zkctl's manual.

use crate::terminal::Terminal;

#[test]
fn page_shows_what_happens() {
    let page = include_str!("../../src/bin/zkctl/manual/README.md");
    let blocks: Vec<_> = page.split("```console").skip(1).collect();
    assert!(!blocks.is_empty());
    let terminal = Terminal::new();
    for block in blocks {
        let (commands, _) = block.split_once("```").expect("the block ends");
        // The commands write files into the current directory.
        terminal.shows(&commands.replace("\n$ ", "\n$ cd \"$TMP\" && "));
    }
}
