/* Draws a long batch of reads and writes in a new directory, and compares the tree with the batch's prefixes. */

enum { MAX_BATCH = 240 };

/* The directory. A child is named after the call that has created it. */
struct tree {
    int version, last_set;
    char has_child[MAX_BATCH];
};

/* The tree after each number of calls. */
static struct tree trees[MAX_BATCH + 1];
static int batch_len, batch_count;

/* The path of the directory, or of a child unless that is -1. */
static struct path batch_path(const char *below, int child) {
    struct path path;
    int len = snprintf(path.text, sizeof path.text, "%s/batches/%d", below, batch_count);
    if (child >= 0) snprintf(path.text + len, sizeof path.text - (size_t)len, "/%d", child);
    return path;
}

static void batch_read(int index, int may_watch) {
    int kind = roll(4), child = one_in(2) ? -1 : roll(index + 1);
    struct call *call = new_call("read");
    watcher_fn watch = may_watch && one_in(3) ? watcher : NULL;
    char *context = watch ? draw_context() : NULL;
    struct path path = batch_path(prefix, child);
    put(" %d of %d", kind, child);
    if (kind == 0) submitted(zoo_awexists(zh, path.text, watch, context, stat_done, call));
    else if (kind == 1 && child >= 0) submitted(zoo_awget_children(zh, path.text, watch, context, names_done, call));
    else submitted(zoo_awget(zh, path.text, watch, context, data_done, call));
}

static void batch_empty_transaction(void) {
    zoo_op_t no_ops[1];
    struct call *call = new_call("empty multi");
    submitted(zoo_amulti(zh, 0, no_ops, call->results, void_done, call));
}

static void batch_write(int index, int is_marked, int is_large) {
    enum { NEW_CHILD = 1, NEW_DATA = 2 };
    static char data[60000];
    struct tree *tree = &trees[index + 1];
    int kind = 1 + roll(3), victim = roll(index + 1);
    int len = snprintf(data, sizeof data, "%d %s", index, is_marked ? CUT_MARK : "");
    struct path directory = batch_path(prefix, -1), child = batch_path(prefix, index);
    struct call *call = new_call("write");
    if (!is_marked && tree->has_child[victim]) {
        tree->has_child[victim] = 0;
        put(" delete %d", victim);
        return submitted(zoo_adelete(zh, batch_path(prefix, victim).text, -1, void_done, call));
    }
    put(" %d", kind);
    if (is_large) len = sizeof data;
    if (kind & NEW_CHILD) tree->has_child[index] = 1;
    if (kind & NEW_DATA) tree->version++, tree->last_set = index;
    if (kind == NEW_CHILD) return submitted(zoo_acreate(zh, child.text, data, len, &ZOO_OPEN_ACL_UNSAFE, 0, path_done, call));
    if (kind == NEW_DATA) return submitted(zoo_aset(zh, directory.text, data, len, -1, stat_done, call));
    zoo_op_t ops[2];
    zoo_create_op_init(&ops[0], child.text, "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);
    zoo_set_op_init(&ops[1], directory.text, data, len, -1, NULL);
    call->count = COUNT(ops);
    submitted(zoo_amulti(zh, call->count, ops, call->results, void_done, call));
}

/* Submits a batch. Returns the number of calls before the first one that is lost. */
static int submit_batch(enum loss loss) {
    batch_count++;
    create(other, batch_path(root, -1).text, "0");
    batch_len = 41 + roll(MAX_BATCH - 40);
    /* Calls stay unsent behind many reads, or behind large writes that nobody takes from the socket. */
    int latest_cut = one_in(2) ? 20 : batch_len, reads_in_four = roll(4);
    int answered = loss == NOTHING ? batch_len : roll(latest_cut), fills_socket = loss == REQUESTS && one_in(2);
    say("batch of %d, loss=%d from %d, large=%d", batch_len, loss, answered, fills_socket);
    batch_loses = loss;
    for (int i = 0; i < batch_len; i++) {
        trees[i + 1] = trees[i];
        /* If replies are lost, it is open which writes cause events. */
        if (i != answered && one_in(30)) batch_empty_transaction();
        else if (i != answered && roll(4) < reads_in_four) batch_read(i, loss != REPLIES);
        else batch_write(i, i == answered, fills_socket && i > answered);
    }
    return answered;
}

static struct tree read_tree(void) {
    struct path directory = batch_path(root, -1);
    struct String_vector children;
    struct Stat stat;
    char data[20] = "";
    check_rc(zoo_get(other, directory.text, 0, data, &(int){sizeof data - 1}, &stat), ZOK, "the directory");
    check_rc(zoo_get_children(other, directory.text, 0, &children), ZOK, "its children");
    struct tree tree = {.version = stat.version, .last_set = atoi(data)};
    for (int i = 0; i < children.count; i++) tree.has_child[atoi(children.data[i])] = 1;
    deallocate_String_vector(&children);
    return tree;
}

/* If only replies were lost, the libraries may have sent prefixes of different lengths. */
static void say_tree(enum loss loss, int answered) {
    struct tree tree = read_tree();
    int is_prefix = 0;
    for (int len = answered; len <= batch_len; len++) is_prefix |= !memcmp(&tree, &trees[len], sizeof tree);
    say("the applied writes %s", is_prefix ? "are a prefix" : "have a gap");
    if (loss == REPLIES) return;
    say("tree: version=%d data=%d children=", tree.version, tree.last_set);
    for (int i = 0; i < batch_len; i++) put("%d", tree.has_child[i]);
}
