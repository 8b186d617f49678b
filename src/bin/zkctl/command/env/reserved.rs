//! The environment variables that a node sets only if the user allows it.

/// Whether a variable decides which code a process runs, or where zkctl sends its credentials.
pub(super) fn is_reserved(name: &str, value: &str) -> bool {
    // An interactive `sh` expands ENV and runs that file, but `ENV=production` is a common setting.
    if name == "ENV" {
        return value.contains(['/', '$', '`', '~']);
    }
    NAMES.iter().flat_map(|names| names.split(' ')).any(|reserved| {
        reserved.strip_suffix('*').map_or(name == reserved, |prefix| name.starts_with(prefix))
    })
}

const NAMES: &[&str] = &[
    // Where programs and their settings are.
    "PATH HOME SHELL XDG_CONFIG_HOME XDG_CONFIG_DIRS ZKCTL_* _ZKCTL_*",
    // The loader, and libraries that load others.
    "LD_* DYLD_* GCONV_PATH GLIBC_TUNABLES LOCPATH NLSPATH OPENSSL_CONF OPENSSL_ENGINES",
    "OPENSSL_MODULES KRB5_CONFIG",
    // Shells.
    "BASH_* BASHOPTS SHELLOPTS IFS CDPATH FPATH GLOBIGNORE HISTFILE MAILPATH ZDOTDIR",
    "PS0 PS1 PS2 PS3 PS4 PROMPT_COMMAND RPROMPT RPS1 NULLCMD READNULLCMD",
    // zsh ties these to the variables in upper case.
    "path cdpath fpath module_path",
    // Shells evaluate what is assigned to their numbers, and run the commands in it.
    "BASHPID COLUMNS HISTCMD HISTSIZE LINES MAILCHECK OPTIND RANDOM SAVEHIST SECONDS SHLVL SRANDOM",
    // Interpreters.
    "CLASSPATH JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS NODE_OPTIONS NODE_PATH",
    "PERL5DB PERL5LIB PERL5OPT PERLLIB RUBYLIB RUBYOPT LUA_INIT LUA_PATH LUA_CPATH PHPRC",
    "PYTHONHOME PYTHONPATH PYTHONSTARTUP PYTHONUSERBASE PYTHONWARNINGS",
    // Commands that other programs run.
    "EDITOR VISUAL PAGER LESSOPEN LESSCLOSE SSH_ASKPASS SUDO_ASKPASS",
    "GIT_ASKPASS GIT_CONFIG* GIT_EDITOR GIT_EXEC_PATH GIT_PAGER GIT_SSH GIT_SSH_COMMAND",
];
