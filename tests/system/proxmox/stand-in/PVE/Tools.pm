package PVE::Tools;

# Stands in for Proxmox's way to run a program.

use v5.36;

use IPC::Open3;
use Symbol 'gensym';

sub run_command ($command, %options) {
    my ($input, $output, $errors) = ($options{input} // gensym, $options{output} // gensym, gensym);
    my $child = open3($input, $output, $errors, @$command);
    close $input if ref $input;
    $options{outfunc}->(s/\n\z//r) for ref $output ? <$output> : ();
    $options{errfunc}->(s/\n\z//r) for <$errors>;
    waitpid $child, 0;
    die "command '@$command' failed: status $?\n" if $?;
    return 0;
}

1;
