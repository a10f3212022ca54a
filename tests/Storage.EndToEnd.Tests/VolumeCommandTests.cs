using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Features of volumes meet each other, through commands alone. These tests use nothing internal, so they can
/// be run against any release; the tests of <c>Storage.Block</c> cover the same ground step by step.</summary>
[Collection(ClusterCollection.Name)]
[Trait("Length", "long")]
public sealed class VolumeCommandTests(ClusterFixture cluster)
{
    // $v is a name of the test's own. 'fill' makes a volume of the file 'one', whose content is random.
    private const string Start = """
        v=v$RANDOM$RANDOM
        for file in one two; do head -c 2M /dev/urandom >$file; done
        for file in a b c; do head -c 32 /dev/urandom >$file.key; done
        fill() { storage volume import one "$1"; }
        holds() { storage volume export "$1" | cmp - "$2"; }
        give_key() { install -D -m 600 a.key "$data/nbd.0/keys/$1"; }
        """;

    private const string WithPool = """
        storage pool create $v --application block --pg-num 2
        trap 'storage pool rm $v --now --yes-i-really-mean-it' EXIT
        """;

    // The command reads one passphrase from a pipe. That is longer than a pipe holds, so writing it waits until the
    // command has come to read it.
    private const string Prompt = """
        storage volume create $v --size 1MiB --encrypt --key-file a.key
        head -c 100K /dev/urandom >long.key
        mkfifo prompt
        begin_typing() { exec 3>prompt; cat long.key >&3; }
        """;

    [FactWith("qemu-io")]
    public Task AGroupsRollbackSparesAVolumeThatHasLeft() =>
        RunAsync(
            """
            fill $v-stays; fill $v-leaves
            storage volume group create $v $v-stays $v-leaves
            storage volume group snapshot $v@s
            storage volume group rm $v $v-leaves
            qemu-io -f raw -c 'write -s two 0 2M' $nbd/$v-leaves
            storage volume group rollback $v@s || true
            holds $v-leaves two
            """
        );

    [Fact]
    public Task AGroupFollowsItsVolumeIntoAnotherPool() =>
        RunAsync(
            WithPool,
            """
            fill $v-data; fill $v-log
            storage volume group create $v $v-data $v-log
            storage volume move $v-log $v/log
            storage volume rm $v-log
            storage volume group snapshot $v@s
            holds $v/log@s one
            storage volume group rm $v
            """
        );

    [Fact]
    public Task AMoveIntoAMissingNamespaceChangesNothing() =>
        RunAsync(
            WithPool,
            """
            fill $v
            refused storage volume move $v $v/missing/disk
            holds $v one
            """
        );

    [Fact]
    public Task AnExportCanBeKeptFromFollowingAMove() =>
        RunAsync(
            WithPool,
            """
            fill $v
            storage volume export $v --no-follow | cmp - one
            storage volume move $v $v/disk
            refused storage volume export $v out --no-follow
            holds $v one
            storage volume rm $v
            """
        );

    [FactWith("qemu-io")]
    public Task ChangesAreRefusedByACopyThatWasWrittenTo() =>
        RunAsync(
            """
            fill $v
            storage volume snapshot create $v@first
            storage volume snapshot create $v@second
            storage volume export-diff $v@first - | storage volume import-diff - $v-copy
            storage volume export-diff $v@second --from first changes
            qemu-io -f raw -c 'write -s two 4k 4k' $nbd/$v-copy
            refused storage volume import-diff changes $v-copy
            """
        );

    [Fact]
    public Task AWholeStreamIsRefusedByAVolumeWithData() =>
        RunAsync(
            """
            storage volume create $v --size 2MiB
            storage volume snapshot create $v@s
            storage volume export-diff $v@s stream
            fill $v-other
            refused storage volume import-diff stream $v-other
            holds $v-other one
            """
        );

    [Fact]
    public Task TheSecondHalfOfAStreamMakesNoVolume() =>
        RunAsync(
            """
            fill $v
            storage volume snapshot create $v@s
            storage volume export-diff $v@s --start 1048576 half
            refused storage volume import-diff half $v-copy
            refused storage volume info $v-copy
            """
        );

    [Fact]
    public Task TheCopyOfAnEncryptedVolumeByAStreamIsEncrypted() =>
        RunAsync(
            """
            storage volume create $v --size 1MiB --encrypt --key-file a.key
            storage volume snapshot create $v@s
            storage volume export-diff $v@s - | storage volume import-diff - $v-copy
            storage volume info $v-copy --json | grep '"encrypted": true'
            """
        );

    [FactWith("qemu-io", "qemu-img")]
    public Task AnEncryptedCloneThatIsCutInsideASectorStaysReadable() =>
        RunAsync(
            """
            storage volume create $v --size 2MiB --encrypt --key-file a.key
            give_key $v; give_key $v-clone
            qemu-io -f raw -c 'write -s one 0 2M' $nbd/$v
            storage volume snapshot create $v@s
            storage volume clone $v@s $v-clone
            storage volume resize $v-clone --size $(((1 << 20) + 1024)) --allow-shrink
            storage volume resize $v-clone --size 2MiB
            truncate -s 1028K one; truncate -s 2M one
            qemu-img compare -f raw -F raw one $nbd/$v-clone
            """
        );

    [Fact]
    public Task ThePassphraseThatHasBecomeTheLastAtAPromptIsNotRemoved() =>
        RunAsync(
            Prompt,
            """
            storage volume key add $v --key-file a.key --new-key-file long.key
            storage volume key rm $v --key-file - <prompt &
            begin_typing
            storage volume key rm $v --key-file a.key
            exec 3>&-
            refused wait $!
            storage volume key add $v --key-file long.key --new-key-file b.key
            """
        );

    [Fact]
    public Task EachConfirmedPassphraseOpensTheVolumeAfterARotationBesideAPrompt() =>
        RunAsync(
            Prompt,
            """
            storage volume key add $v --key-file a.key --new-key-file - <prompt &
            begin_typing
            storage volume key rotate $v --key-file a.key --new-key-file b.key
            exec 3>&-
            if wait $!; then storage volume key add $v --key-file long.key --new-key-file a.key; fi
            storage volume key add $v --key-file b.key --new-key-file c.key
            """
        );

    [FactWith("curl", "jq")]
    public Task AKilledCopyIsRepeatedAndLeavesNoSnapshot() =>
        RunAsync(
            """
            head -c 96M /dev/urandom >one; fill $v
            api=$(storage endpoints --json | jq -r .api_socket)
            ask() { curl -sSf --unix-socket "$api" "http://localhost/v1/volumes/get?volume=$v"; }
            has_snapshot() { ask | grep '"name":"copy-'; }
            ask >/dev/null # the API starts at its first call
            "$root/cluster/storage" --data "$data" volume copy $v $v-copy &

            # The copy runs only for moments, between which it is asked how far it has come. A command would take so
            # long to ask that a gateway might take the stopped copy for dead, and finish it.
            while kill -STOP $! && ! has_snapshot; do kill -CONT $!; sleep 0.05; done
            kill -9 $!
            storage volume copy $v $v-copy
            ask | jq -e '.snapshots == []'
            holds $v-copy one
            storage volume rm $v --now; storage volume rm $v-copy --now
            """
        );

    [Fact]
    public Task AVolumeIsRemovedForGoodWithItsSnapshots() =>
        RunAsync(
            """
            fill $v
            storage volume snapshot create $v@s
            storage volume rm $v --now --with-snapshots
            refused storage volume info $v
            """
        );

    [Fact]
    public Task RemovalForGoodWinsOverATimeToKeep() =>
        RunAsync(
            """
            fill $v
            storage volume rm $v --now --keep 1d
            refused storage volume info $v
            refused storage volume trash restore $v
            """
        );

    [Fact]
    public Task APurgeWithoutANameRemovesWhatHasExpired() =>
        RunAsync(
            """
            fill $v
            storage volume rm $v --keep 1s
            sleep 1
            storage volume trash purge
            storage volume trash ls >trash
            refused grep $v trash
            """
        );

    [Fact]
    public Task APurgeEndsAlsoIfTheHeaderIsGoneAlready() =>
        RunAsync(
            """
            id=$(storage volume create $v --size 1MiB --json | sed -n 's/^  "id": "\(.*\)",/\1/p')
            storage volume rm $v
            storage object rm --pool volumes volume_header.$id
            storage volume trash purge $v
            storage volume trash ls >trash
            refused grep $v trash
            """
        );

    [Fact]
    public Task AnImportOfABucketTakesTheDefaultProfileOfItsCredentials() =>
        RunAsync(
            """
            profile() { printf '[%s]\naws_access_key_id = %s\naws_secret_access_key = %s\n' "$@"; }
            { profile first NOBODY nothing; profile default $access $secret; } >credentials
            storage s3 bucket create $v --owner demo
            storage s3 import $s3 --bucket $v --to $v-here --user demo --credentials credentials
            storage s3 bucket rm $v; storage s3 bucket rm $v-here
            """
        );

    private async Task RunAsync(params string[] scripts)
    {
        await cluster.WholeAsync();
        await cluster.RunScriptAsync(string.Join('\n', [Start, .. scripts]));
    }
}
