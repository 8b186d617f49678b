_clap_complete_zkctl() {
    local candidate
    COMPREPLY=()
    while IFS= read -r candidate; do
        COMPREPLY+=("$candidate")
    done < <(COMPLETE=bash _ZKCTL_LINE=${COMP_LINE:+${COMP_LINE:0:COMP_POINT}} \
        COMPLETER -- "${COMP_WORDS[@]:0:COMP_CWORD}" "$2")
    if compopt +o nospace 2>/dev/null && [[ ${COMPREPLY[0]-} == *[=/] ]]; then
        compopt -o nospace
    fi
}
# bash before 4.4 has no nosort.
complete -o nospace -o bashdefault -o nosort -F _clap_complete_zkctl zkctl 2>/dev/null ||
    complete -o nospace -o bashdefault -F _clap_complete_zkctl zkctl
