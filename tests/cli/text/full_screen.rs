//! `ui` with nodes that do not fit its screen.

use super::create;
use crate::screen::Screen;
use crate::terminal::Terminal;

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn end_of_any_data_can_be_seen() {
    let terminal = Terminal::new();
    let nested = format!("{}\"deep\"{}", "[".repeat(100_000), "]".repeat(100_000));
    let (long, tall) = ("1,".repeat(7_000) + "long", "\n".repeat(70_000) + "tall");
    create(&terminal, &[("/t/a", &long), ("/t/b", &tall), ("/t/c", &nested)]);
    let screen = Screen::open(&terminal, 24, "ulimit -d 1500000; zkctl ui /t");
    screen.shows_part("    c ");
    for (size, end) in [("14004 bytes", "long"), ("70004 bytes", "tall"), ("200006 bytes", "]]]]")]
    {
        screen.press("Down");
        screen.shows_part(size);
        screen.press("Tab End Tab");
        screen.shows_part(end);
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn control_characters_and_long_acls_are_shown() {
    let terminal = Terminal::new();
    create(&terminal, &[("/a", "one\r\ntwo\x1b[2J")]);
    let hash = "Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
    terminal.shows(&format!(
        r"$ zkctl acl set /a $(printf 'digest:u\e[2J%s:{hash}:r,' 1 2 3)world:anyone:cdrwa"
    ));
    let screen = Screen::open(&terminal, 24, "zkctl ui /a");
    screen.shows_part("││one  ");
    screen.shows_part(r"││two\x1b[2J ");
    screen.shows_part("acl      digest:u\u{fffd}[2J1:");
    screen.press("v v");
    screen.shows_part("││00000008  1b 5b 32 4a              |.[2J|");
    screen.press("Tab a");
    screen.shows_part("││world:anyone:cdrwa");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn no_value_is_cut_without_a_mark() {
    let terminal = Terminal::new();
    let name = format!("/a/{}-end", "日".repeat(30));
    create(&terminal, &[(&format!("{name}/child"), "")]);
    terminal
        .shows("$ seq 99 | zkctl set /a - && zkctl acl set /a world:anyone:cdrwa,ip:10.0.0.0/8:r");
    let screen = Screen::open(&terminal, 24, "stty cols 60; zkctl ui /a");
    screen.shows(
        "
        ┌ 127.0.0.1:[..]… ┐┌ /a ─[..]
        │▾ /a                  ││1 [..]
        │  ▸ …日日日日日-end 1 ││2 [..]
        ...
        │                      │└ … ─[..]
        ...
        │                      ││created  20[..]Z [..]
        │                      ││         by 0x[..] │
        │                      ││changed  20[..]Z [..]
        │                      ││         by 0x[..] │
        │                      ││acl      world:anyone:cdrwa, ip:1…│
        ...
        │127.0.0.1:[..]…│
        ...
        ",
    );
    screen.press("Down d");
    screen.shows_part("日日-end ─┐");
    screen.shows_part("delete …日日日日日日日-end, its 1 child, and all below them?\n");
    screen.press("Escape");
    screen.shows_part("nothing was written");
    screen.press("n x y z");
    screen.shows_part("日日-end: xyz_");
}
