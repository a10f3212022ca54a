package PVE::Storage::Custom::Storage::Attachments;

# Keeps a disk attached to the node that has its guest.
#
# Proxmox does not say why it activates a disk, and often does not deactivate it: not after creating or resizing it,
# nor when a stopped guest migrates. So an attachment that nobody has open counts for nothing, and only the place of
# the guest's configuration tells a recovery from a migration or a mere read.

use v5.36;

use PVE::Storage::Custom::Storage::Guests;
use PVE::Storage::Custom::Storage::Names;
use PVE::Storage::Custom::Storage::Qemu;

sub new ($class, $store, $volname) {
    return bless {
        store => $store,
        api => $store->api,
        disk => PVE::Storage::Custom::Storage::Names::parse($volname),
        volume => $store->full_name($volname),
        node => PVE::Storage::Custom::Storage::Guests::this_node(),
    }, $class;
}

# Lets this node use the disk.
sub claim ($self) {
    # Any number of nodes read a template's disk at once, and none writes it.
    return if $self->{disk}{is_base};

    my $list = $self->_list;
    my @others = grep { lc $_->{node} ne $self->{node} } $list->{attachments}->@*;
    my ($own) = grep { lc $_->{node} eq $self->{node} } map { $list->{$_}->@* } qw(attachments fenced);
    $self->_return_from_fence($own) if $own && $own->{state} ne 'attached';
    if (!@others) {
        my ($owner) = $self->_guests->find($self->{disk}{vmid});
        return $self->_attach($self->{node}) if $owner && $owner->{node} eq $self->{node};
    }

    my @users = $self->_users;
    my @here = grep { $_->{node} eq $self->{node} } @users;
    if (my ($moving) = grep { $_->{is_migrating} && !$_->{is_container} } @users) {
        return $self->_share_with($moving->{node}, @others) if !@here;

        # The other node may be the target, which is about to open the disk.
        return $self->_attach($self->{node}, live_migration => \1);
    }

    $self->_evict($_) for @others;

    # An attachment for the sake of a read would stay, and keep the guest's own node from reading.
    $self->_attach($self->{node}) if @here || !@users;
    return;
}

# Ends this node's use. Dies if a program of this node still has the disk open.
sub release ($self) {
    $self->_expect_no_idle_machine;
    $self->_detach($self->{node});
    return;
}

# Ends all uses, before a rollback, a renaming or a removal. Dies if a guest has the disk open.
sub clear ($self) {
    $self->_expect_no_idle_machine;
    for my $attachment ($self->_list->{attachments}->@*) {
        lc $attachment->{node} eq $self->{node} ? $self->_detach($self->{node}) : $self->_evict($attachment);
    }

    # A gateway waits for a client that was killed.
    $self->{api}->post('volumes/disconnect', volume => $self->{volume}) if $self->_openers;
    return;
}

# Whether only guests of this node have the disk, and no virtual machine among them uses it.
sub are_machines_stopped ($self) {
    my @users = $self->_users;
    return @users && !(grep { $_->{node} ne $self->{node} } @users) && !$self->_machines_using;
}

# Lets nodes that were fenced read the disk again. Only for one that becomes a template's, under another name.
sub forget_fences ($self) {
    $self->{api}->post('attachments/detach', volume => $self->{volume}, unfence => \1);
    return;
}

# A machine that was fenced goes on trying to connect. An attachment would let it write what it still has in memory.
sub _return_from_fence ($self, $own) {
    $self->_guests->expect_quorum;
    die "guest $_ still runs on this node, which was fenced from volume $self->{volume}: stop that guest first\n"
        for $self->_machines_using;

    # Another node was cut off while it fenced this one.
    $self->_detach($self->{node}, force => \1) if $own->{state} eq 'detaching';
    return;
}

# After a restart of the gateway QEMU connects only when it uses the disk. Until then a detach would not see it.
sub _expect_no_idle_machine ($self) {
    return if !grep { !$_->{snapshotId} } $self->_openers;
    die "volume $self->{volume} is in use by guest $_: stop that guest first\n" for $self->_machines_using;
    return;
}

# This node is the target of a live migration.
sub _share_with ($self, $source, @others) {
    $self->_evict($_) for grep { lc $_->{node} ne $source } @others;

    # A first attachment would shut out a source that runs without one.
    $self->_attach($source, live_migration => \1) if !grep { lc $_->{node} eq $source } @others;
    return $self->_attach($self->{node}, live_migration => \1);
}

sub _evict ($self, $attachment) {
    my ($volume, $node) = ($self->{volume}, lc $attachment->{node});
    die "volume $volume is attached to $node, which is no node of this Proxmox cluster: if nothing uses it there, run "
        . "'storage volume detach $volume --from $node --force'\n"
        if !$self->_guests->is_member($node);
    $self->_guests->expect_quorum;
    return $self->_detach($node, force => \1) if $attachment->{state} eq 'detaching';
    return $self->_detach($node) if !$attachment->{open};

    # Guests may have moved while this node waited for an earlier detach, or for its quorum.
    delete $self->@{qw(guests users)};
    my @users = $self->_users;
    if (my ($guest) = grep { $_->{node} eq $node } @users) {
        die "volume $volume is in use on node $node by guest $guest->{id}: stop that guest, or work on that node\n";
    }
    if (my ($guest) = grep { $_->{is_migrating} } @users) {
        die "volume $volume is in use on node $node while guest $guest->{id} migrates: wait for that, or, if an "
            . "earlier migration to $node has failed, run 'storage volume detach $volume --from $node --force'\n";
    }
    die "volume $volume is in use on node $node, and no guest of this node has it: close it there first\n"
        if !grep { $_->{node} eq $self->{node} } @users;

    warn "volume $volume is still open on node $node, which no longer has its guest: fencing that node\n";
    return $self->_detach($node, force => \1);
}

sub _guests ($self) { $self->{guests} //= PVE::Storage::Custom::Storage::Guests->load }

sub _users ($self) { ($self->{users} //= [$self->_guests->users_of($self->{store}->id, $self->{disk})])->@* }

# The ids of the virtual machines of this node whose QEMU has the disk, connected or not.
sub _machines_using ($self) {
    return grep { PVE::Storage::Custom::Storage::Qemu::block_nodes($_, $self->{volume}) }
        PVE::Storage::Custom::Storage::Guests::running_machines($self->_users);
}

sub _list ($self) {
    return { attachments => [], fenced => [], $self->{api}->get('attachments/list', volume => $self->{volume})->%* };
}

sub _openers ($self) { ($self->{api}->get('volumes/get', volume => $self->{volume})->{openers} // [])->@* }

sub _attach ($self, $node, %fields) {
    $self->{api}->post('attachments/attach', volume => $self->{volume}, node => $node, %fields);
    return;
}

sub _detach ($self, $node, %fields) {
    $self->{api}->post('attachments/detach', volume => $self->{volume}, node => $node, %fields);
    return;
}

1;
