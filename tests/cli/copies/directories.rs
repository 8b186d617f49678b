//! A local directory as a side of `cp`, `mirror` and `diff`.

use crate::terminal::Terminal;

#[test]
fn tree_survives_the_round_trip() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/conf/x.xml '<x/>'; zkctl set /a/conf both; zkctl set -c /a/empty ''
        $ cd $TMP; for name in .git zknode.data %zknode.data 'a b%20'; do zkctl set -c "/a/$name" "$name"; done
        $ cd $TMP; zkctl set -c /a/queue ''; zkctl rm $(zkctl create -s /a/queue/item-); zkctl acl set /a/conf world:anyone:cra
        $ cd $TMP; zkctl cp -r /a @out/
        zkctl: out: 9 created, 0 changed, 0 deleted
        $ cd $TMP/out; find . -type f | sort | while read f; do echo "$f: $(cat "$f")"; done
        ./%%zknode.data: %zknode.data
        ./%.git: .git
        ./%zknode.data: zknode.data
        ./a b%20: a b%20
        ./conf/x.xml/zknode.acl: world:anyone:cdrwa
        ./conf/x.xml/zknode.data: <x/>
        ./conf/zknode.acl: world:anyone:cra
        ./conf/zknode.data: both
        ./empty: 
        ./queue/zknode.counter: 1
        ./zknode.acl: 
        ".": world:anyone:cdrwa
        # These nodes were open, [..]
        $ cd $TMP; zkctl diff /a @out && zkctl cp -r @out /b && zkctl diff /a /b
        zkctl: /b: 9 created, 0 changed, 0 deleted, 1 sequence counter advanced
        $ zkctl create -s /b/queue/item-
        /b/queue/item-0000000001
        $ cd $TMP; zkctl mirror /a @out
        zkctl: out: 0 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn mirror_turns_files_into_directories_and_back_and_spares_git() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p repo/{.git,old/.git,was-parent}; touch repo/.git/config repo/gone repo/was-parent/child; echo -n 1 >repo/leaf
        $ zkctl set -c /a/leaf/child 2; zkctl set /a/leaf 1; zkctl set -c /a/was-parent 3
        $ cd $TMP; zkctl mirror /a @repo </dev/null
        zkctl: this would overwrite 1 node and delete 2 nodes of repo; add --yes to do it
        [2]
        $ cd $TMP; zkctl mirror -y /a @repo; find repo -mindepth 1 -printf '%P %y\n' | sort
        zkctl: repo: 1 created, 1 changed, 2 deleted
        .git d
        .git/config f
        leaf d
        leaf/child f
        leaf/zknode.data f
        old d
        old/.git d
        was-parent f
        $ cd $TMP; cat repo/leaf/zknode.data repo/leaf/child repo/was-parent
        123
        $ cd $TMP; zkctl diff /a @repo
        zkctl: repo: only here, 1 parent of what is left out
        "#,
    );
}

#[test]
fn new_acl_of_a_directory_opens_nothing_below_it() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir out; echo world:anyone:r >out/zknode.acl; touch out/both out/only-here
        $ cd $TMP; zkctl set -c /a/both ''; zkctl cp -rf /a @out 2>/dev/null; find out -type f | sort
        out/both
        out/only-here
        out/zknode.acl
        $ cat $TMP/out/zknode.acl
        world:anyone:cdrwa
        "only-here": world:anyone:r
        $ cd $TMP; zkctl cp -r @out /b 2>/dev/null; zkctl acl get /b/both; zkctl acl get /b/only-here
        world:anyone:cdrwa
        world:anyone:r
        $ cd $TMP; zkctl mirror -y /a @out 2>/dev/null; ls out
        both
        "#,
    );
}

#[test]
fn no_link_leads_out_of_the_directory() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in outside; echo -n secret >outside/file; echo -n plain >in/plain; mkfifo in/pipe
        $ cd $TMP; ln -s ../outside/file in/file; ln -s ../outside in/folder; ln -s plain in/same
        $ cd $TMP; zkctl set -c /a/file/kept x; zkctl mirror -y @in /a
        zkctl: in/file: the symbolic link leads to no file in the directory
        zkctl: in/folder: the symbolic link leads to no file in the directory
        zkctl: in/pipe: this is neither a regular file nor a directory
        zkctl: /a: 2 created, 0 changed, 0 deleted
        [2]
        $ zkctl get /a/file/kept; zkctl get /a/same
        xplain
        $ cd $TMP; zkctl set -c /b/folder/file new; zkctl set -c /b/file new; zkctl mirror -y /b @in 2>&1 | grep -c 'symbolic link'
        3
        $ cd $TMP; ls outside; cat outside/file
        file
        secret
        $ cd $TMP; ln -s in link; zkctl cp -r @in @link/sub/
        zkctl: one of the subtrees contains the other
        [2]
        "#,
    );
}

#[test]
fn incomplete_directory_deletes_nothing() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/open ''; zkctl set -c /a/secret ''; zkctl acl set /a/secret world:anyone:a; zkctl set -c /b/other ''
        $ cd $TMP; zkctl cp -r /a @out/ 2>/dev/null; ls out
        open
        zknode.acl
        zknode.counter
        zknode.incomplete
        $ cd $TMP; zkctl mirror -y @out /b
        zkctl: this would delete 1 node of /b by an incomplete source[..]
        [2]
        $ cd $TMP; mkdir -p empty/.git; zkctl mirror -y @empty /b
        zkctl: this would delete 1 node of /b by an incomplete source[..]
        [2]
        $ cd $TMP; mkdir top; cp -r out top/; zkctl mirror -y @top /b
        zkctl: this would delete 1 node of /b by an incomplete source[..]
        [2]
        $ cd $TMP; zkctl export /b | head -1 | zkctl cp -r - @cut/ 2>/dev/null; zkctl mirror -y @cut /b
        zkctl: this would delete 1 node of /b by an incomplete source[..]
        [2]
        $ cd $TMP; ls cut | grep incomplete
        zknode.incomplete
        $ cd $TMP; zkctl mirror -y @missing/ /b; zkctl ls /b
        zkctl: missing: No such file or directory[..]
        other
        $ cd $TMP; zkctl acl set /a/secret world:anyone:cdrwa; zkctl cp -r /a @out 2>/dev/null; ls out
        open
        secret
        zknode.acl
        "#,
    );
}

#[test]
fn path_that_may_mean_something_else_is_refused() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a ''; zkctl cp /a ./backup
        zkctl: ./backup: write @./backup/ for the directory, or /backup for the node
        [2]
        $ zkctl cp /a prod:app
        zkctl: prod:app: write prod:/app for the profile, or /prod:app for the node
        [2]
        $ cd $TMP; mkdir local; zkctl cp ./local /b
        zkctl: ./local: write @./local/ for the directory, or /local for the node
        [2]
        $ cd $TMP; zkctl cp ./a b 2>/dev/null; echo 'cp ./a ./c' | zkctl batch 2>/dev/null; zkctl ls /
        a
        b
        c
        "#,
    );
}

#[test]
fn part_of_a_directory_has_the_acl_of_the_whole() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p all/part; echo world:anyone:cra >all/zknode.acl; touch all/part/x
        $ cd $TMP; zkctl cp -r @all/part /a 2>/dev/null; zkctl acl get /a/x
        world:anyone:cra
        $ cd $TMP; zkctl set -c /open x; zkctl cp -r /open @all/open/ 2>/dev/null; cat all/open/zknode.acl
        world:anyone:cdrwa
        "#,
    );
}

#[test]
fn mirror_restores_empty_data_and_keeps_what_was_excluded() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x/y 1; zkctl set -c /a/tmp 2; zkctl cp -r --exclude tmp /a @out/ 2>/dev/null
        $ cd $TMP; zkctl set /a/x changed; zkctl cp -rf @out /a 2>/dev/null; zkctl get /a/x
        changed
        $ cd $TMP; zkctl mirror -y @out /a; zkctl get /a/x; zkctl get /a/tmp
        zkctl: /a: 0 created, 1 changed, 0 deleted
        2
        "#,
    );
}

#[test]
fn link_that_a_copy_has_followed_lets_the_copy_back_succeed() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; echo -n 1 >in/plain; ln -s plain in/link; zkctl mirror @in /a && zkctl set -c /a/new '' && zkctl mirror /a @in
        zkctl: /a: 3 created, 0 changed, 0 deleted
        zkctl: in: 1 created, 0 changed, 0 deleted
        $ cd $TMP; zkctl set /a/plain 2; zkctl mirror /a @in
        zkctl: in/link: this differs from its node, but a symbolic link is neither changed nor deleted
        zkctl: in: 0 created, 1 changed, 0 deleted
        [2]
        $ cd $TMP; find in -mindepth 1 -printf '%P %y\n' | sort
        link l
        new f
        plain f
        "#,
    );
}

#[test]
fn own_file_in_another_case_is_refused() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p in/a; touch in/a/x; echo world:anyone:r >in/a/ZKNODE.ACL; zkctl cp -r @in /b; zkctl ls /b
        zkctl: in/a/ZKNODE.ACL: rename this to zknode.acl, or to %ZKNODE.ACL for a node
        zkctl: /b: 1 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn directory_without_a_selected_file_deletes_nothing() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /t/a 1; mkdir -p new volume/lost+found; touch new/.gitkeep
        $ cd $TMP; zkctl mirror -y @new /t --exclude .gitkeep; zkctl mirror -y @volume /t; zkctl ls /t
        zkctl: this would delete 1 node of /t by an incomplete source[..]
        zkctl: this would delete 1 node of /t by an incomplete source[..]
        a
        "#,
    );
}

#[test]
fn subdirectory_without_a_selected_file_deletes_nothing() {
    for (content, options) in [("", ""), ("touch in/sub/.gitkeep;", "--exclude .gitkeep")] {
        Terminal::new().shows(&format!(
            "
            $ cd $TMP; zkctl set -c /t/a 1; zkctl set -c /t/sub/b 2; mkdir -p in/sub
            $ cd $TMP; {content} zkctl mirror -y @in /t {options} 2>/dev/null; echo $?; zkctl ls -R /t | xargs
            2
            /t /t/a /t/sub /t/sub/b
            $ cd $TMP; touch in/key; zkctl mirror -qy @in /t {options}; zkctl ls -R /t | xargs
            zkctl: /t/sub/b: not deleted, since in/sub has no file that is not excluded; add an empty zknode.data there, or --allow-incomplete
            /t /t/key /t/sub /t/sub/b
            $ cd $TMP; touch in/sub/zknode.data; zkctl mirror -qy @in /t {options}; zkctl ls -R /t | xargs
            /t /t/key /t/sub
            "
        ));
    }
}

#[test]
fn mirror_deletes_hg_and_svn_unless_they_are_excluded() {
    for (options, left) in [("", ".git a"), ("--exclude .hg --exclude .svn", ".git .hg .svn a")] {
        Terminal::new().shows(&format!(
            "
            $ cd $TMP; zkctl set -c /t/a 1; for name in .git .hg .svn; do mkdir -p out/$name; touch out/$name/file; done
            $ cd $TMP; zkctl mirror -qy /t @out {options}; ls -A out | grep -v zknode | xargs
            {left}
            "
        ));
    }
}

#[test]
fn other_ways_to_name_a_node_mean_the_current_servers() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir conf; touch conf/x; zkctl cp -r @conf zk:/configs/a 2>/dev/null; zkctl ls /configs/a
        x
        $ cd $TMP; zkctl -z $ZKCTL_CONNECT/configs/a diff @conf . && zkctl -z $ZKCTL_CONNECT/configs/a mirror -y @conf .
        zkctl: /: 0 created, 0 changed, 0 deleted
        $ cd $TMP; zkctl cp -r conf zk:/configs/b
        zkctl: /conf: no such node (write @conf for the directory)
        [3]
        $ cd $TMP; echo '<a/>' >a.xml; zkctl cp @a.xml /x
        zkctl: a.xml: line 1: [..]`zkctl set -c PATH @a.xml` stores a file as data)
        [2]
        "#,
    );
}

#[test]
fn only_the_same_source_or_a_mirror_completes_a_directory() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x/y 1; zkctl set -c /b/z 2; (zkctl export /a | head -1 | zkctl cp -r - @out/; zkctl cp -r /b @out) 2>/dev/null
        $ cd $TMP; cat out/zknode.incomplete
        /a
        $ cd $TMP; printf '/a \n\n' >out/zknode.incomplete; zkctl cp -r /a @out 2>/dev/null; test ! -e out/zknode.incomplete
        $ cd $TMP; (zkctl cp /a/x @out/x/; zkctl mirror -y /a @out) 2>/dev/null; find out -type f | sort
        out/x/y
        out/zknode.acl
        "#,
    );
}

#[test]
fn link_into_the_files_of_git_is_not_followed() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p in/.git; echo token >in/.git/config; ln -s .git/config in/link; zkctl cp -r @in /a
        zkctl: in/link: the symbolic link leads to no file in the directory
        zkctl: /a: 1 created, 0 changed, 0 deleted
        [2]
        "#,
    );
}

#[test]
fn incomplete_directory_is_named_by_each_command() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p half/a; touch half/a/{x,zknode.incomplete}; zkctl cp -r @half /one
        zkctl: [..]/half/a/zknode.incomplete: the directory is incomplete: a copy to it has not finished, or was not of one moment
        zkctl: /one: 3 created, 0 changed, 0 deleted
        zkctl: /one: nodes may be missing, since the source is incomplete; --allow-incomplete accepts that
        [2]
        $ cd $TMP; (zkctl mirror -n @half /two; zkctl mirror @half /two; zkctl diff @half /two; zkctl diff /two @half; zkctl mirror @half /) 2>&1 | grep -c zknode.incomplete
        5
        "#,
    );
}

#[test]
fn copy_of_one_node_leaves_a_whole_directory_whole() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x 1; (zkctl cp -r /a @whole/; zkctl set /a new; zkctl cp -f /a @whole; zkctl cp /a @part/; zkctl cp /a @part) 2>/dev/null; ls */zknode.incomplete
        part/zknode.incomplete
        "#,
    );
}

#[test]
fn diff_lists_what_a_mirror_would_leave() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x 1; zkctl mirror /a @out/ 2>/dev/null; zkctl set -c /a/new 1; zkctl lock /a/new/lock -- zkctl diff @out /a 2>/dev/null
        + out/new
        [1]
        $ cd $TMP; zkctl rm -r /a/new; zkctl acl set /a/x world:anyone:ra; zkctl diff --no-acl @out /a && zkctl diff @out /a
        ~ out/x (acl)
        [1]
        $ cd $TMP; zkctl acl set /a world:anyone:ra; zkctl diff @out /a
        zkctl: out: 2 ACLs not compared, since there is no zknode.acl
        "#,
    );
}

#[test]
fn own_files_may_be_links_as_in_a_config_map() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p map/..1; cd map/..1; touch x README; echo README >zknode.exclude; echo world:anyone:cra >zknode.acl; echo top >zknode.data; cd ..; ln -s ..1 ..data; ln -s ..data/* .
        $ cd $TMP; (zkctl mirror @map/..data /a && zkctl mirror @map /b --exclude '..*') 2>/dev/null && zkctl diff /a /b && zkctl ls /a && zkctl get /a && zkctl acl get /a/x
        x
        top
        world:anyone:cra
        $ cd $TMP; zkctl cp -nr @map /d 2>&1 | grep ConfigMap
        zkctl: map/..data: [..] write @map/..data
        $ cd $TMP; zkctl cp -rf /a @map
        zkctl: map/zknode.[..]: in a target, this must be a regular file
        [2]
        $ cd $TMP; echo 1 >outside; for name in data acl counter exclude; do mkdir $name; ln -s ../outside $name/zknode.$name; zkctl cp @$name /c; done 2>&1 | grep -c 'must be a regular file'
        4
        "#,
    );
}
