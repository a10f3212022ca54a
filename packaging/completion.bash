# Completion of storage(1) for bash: the program itself knows its verbs and options.
_storage() {
    local line=${COMP_WORDS[*]:1:COMP_CWORD} word
    COMPREPLY=()
    while read -r word; do
        [[ $word != "$2"* || $word = /[h?] ]] || COMPREPLY+=("$word")
    done < <("$1" "[suggest:${#line}]" "$line" 2>/dev/null)
}
complete -o default -F _storage storage
