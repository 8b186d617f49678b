# `run` applies this file to the last release's tests/cli. Those tests accept any message that they only
# show, but some also search the messages, as in `2>&1 | grep -c 'empty name'`. If you reword such a
# message, add a line like s/'empty name'/'missing name'/. That is no break, so it needs no exception.
