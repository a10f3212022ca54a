using Storage.Block;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Warns that snapshots and backups keep the passphrases of their time. Whoever throws such a passphrase away
/// cannot open them, nor the volume after a rollback.</summary>
internal static class FormerPassphrases
{
    /// <summary>What to say once a passphrase is replaced or removed; null if nothing else keeps it.</summary>
    public static async Task<string?> FindRemovalWarningAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        volume.Snapshots.Visible.Count > 0 || await BackupMark.ReadAsync(store.Client, volume, cancellation) is [_, ..]
            ? $"the snapshots and backups of volume {volume.Name} still have their passphrases, and a rollback "
                + "brings those back: keep the former passphrase for as long as you keep them"
            : null;

    /// <summary>Returns when a rollback may take passphrases from a volume.</summary>
    public static async Task BeforeRollbackAsync(
        ServiceContext context,
        VolumeInfo volume,
        string snapshot,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName past = volume.Name with { Snapshot = snapshot };
        if (volume.DataOffset > 0 && await context.Passphrases.InTurnAsync(caller, LosesSlotAsync))
        {
            string effect =
                $"volume {volume.Name} would open only with the passphrases that it had at snapshot {snapshot}, and no "
                + "longer with those that it has got since; its gateways need one of the former";
            if (caller.Announce is null)
            {
                caller.Warn(effect);
            }

            await caller.BeforeAsync(effect);
        }

        async Task<bool> LosesSlotAsync()
        {
            try
            {
                LuksHeader now = (await context.Store.Passphrases.ReadAsync(volume.Name, null, cancellation)).Header;
                LuksHeader then = (await context.Store.Passphrases.ReadAsync(past, null, cancellation)).Header;
                return !now.Slots.Select(now.GetSlot).All(then.Has);
            }
            catch (Exception e) when (e is LuksException or VolumeException)
            {
                return false; // a rollback is the way out of damaged slots, and of an interrupted rollback
            }
        }
    }
}
