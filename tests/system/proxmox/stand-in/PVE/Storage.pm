package PVE::Storage;

# Stands in for Proxmox's library: each function hands its arguments to the plugin, in the plugin's order. It activates
# the storage first where the real one does.

use v5.36;

use constant APIVER => 11;

use PVE::Storage::Custom::StoragePlugin;

my $plugin = 'PVE::Storage::Custom::StoragePlugin';

my sub config_first ($cfg, $volid) {
    my ($id, $volname) = split /:/, $volid, 2;
    return ($cfg->{ids}{$id}, $id, $volname);
}

my sub id_first (@volume) { (config_first(@volume))[1, 0, 2] }

sub activate_storage ($cfg, $id) {
    die "storage '$id' is not online\n" if !$plugin->check_connection($id, $cfg->{ids}{$id});
    $plugin->activate_storage($id, $cfg->{ids}{$id});
    return;
}

for my $name (qw(
    volume_size_info volume_resize volume_snapshot volume_snapshot_rollback volume_snapshot_delete volume_snapshot_info
    get_volume_attribute update_volume_attribute
)) {
    no strict 'refs';
    *$name = sub ($cfg, $volid, @rest) { $plugin->$name(config_first($cfg, $volid), @rest) };
}

for my $name (qw(volume_export volume_import)) {
    no strict 'refs';
    *$name = sub ($cfg, $stream, $volid, @rest) {
        my ($scfg, $id, $volname) = config_first($cfg, $volid);
        return $plugin->$name($scfg, $id, $stream, $volname, @rest);
    };
}

sub parse_volname ($cfg, $volid) { $plugin->parse_volname((config_first($cfg, $volid))[2]) }

sub path ($cfg, $volid, @rest) { scalar $plugin->path((config_first($cfg, $volid))[0, 2, 1], @rest) }

sub activate_volumes ($cfg, $ids, @rest) { $plugin->activate_volume(id_first($cfg, $_), @rest) for @$ids }

sub deactivate_volumes ($cfg, $ids, @rest) { $plugin->deactivate_volume(id_first($cfg, $_), @rest) for @$ids }

sub vdisk_alloc ($cfg, $id, @rest) { "$id:" . $plugin->alloc_image($id, $cfg->{ids}{$id}, @rest) }

sub vdisk_free ($cfg, $volid) { $plugin->free_image(id_first($cfg, $volid)) }

sub vdisk_list ($cfg, $id, @rest) { +{ $id => $plugin->list_images($id, $cfg->{ids}{$id}, @rest) } }

sub vdisk_create_base ($cfg, $volid) { ($volid =~ s/:.*/:/r) . $plugin->create_base(id_first($cfg, $volid)) }

sub vdisk_clone ($cfg, $volid, @rest) {
    return ($volid =~ s/:.*/:/r) . $plugin->clone_image(config_first($cfg, $volid), @rest);
}

sub rename_volume ($cfg, $volid, @rest) { $plugin->rename_volume(config_first($cfg, $volid), @rest) }

for my $name (qw(activate_volumes vdisk_alloc vdisk_free vdisk_list vdisk_create_base vdisk_clone rename_volume)) {
    no strict 'refs';
    no warnings 'redefine';
    my $call = \&$name;
    *$name = sub ($cfg, $what, @rest) {
        activate_storage($cfg, s/:.*//r) for ref $what ? @$what : $what;
        return $call->($cfg, $what, @rest);
    };
}

sub storage_info ($cfg) {
    my %info;
    for my $id (keys $cfg->{ids}->%*) {
        my @status = eval { activate_storage($cfg, $id); $plugin->status($id, $cfg->{ids}{$id}) };
        warn $@ if $@;
        $info{$id}->@{qw(total avail used active)} = @status ? @status : (0) x 4;
    }
    return \%info;
}

1;
