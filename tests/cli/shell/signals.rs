//! What an interactive `shell` leaves behind if a signal ends it.

use crate::screen::Screen;
use crate::terminal::Terminal;

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn signal_at_the_prompt_restores_the_terminal() {
    let shell = "stty -a >$TMP/before; sh -c 'echo $$ >$TMP/pid; exec zkctl shell'; code=$?; \
        stty -a | cmp - $TMP/before && echo $code, restored; head -1 >$TMP/pasted; echo read; cat";
    // Before the first line and after it, different threads handle the signal.
    for first_line in [None, Some("pwd")] {
        let terminal = Terminal::new();
        let screen = Screen::open(&terminal, 10, shell);
        screen.shows("127.0.0.1:[..]/>");
        first_line.into_iter().for_each(|line| screen.run(line));
        terminal.shows("$ kill $(<$TMP/pid)");
        screen.shows("...\n127.0.0.1:[..]/>\n143, restored");
        // With bracketed paste still on, the text would be wrapped in escape sequences.
        screen.paste_text("text\n");
        screen.shows("...\ntext\nread");
        terminal.shows("$ cat -v $TMP/pasted\ntext");
    }
}
