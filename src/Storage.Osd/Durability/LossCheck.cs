using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Has all data of a disk that has lost writes compared with the other copies. The PGs' logs name only the
/// lost transactions, while such a disk may also have lost blocks of earlier ones.</summary>
internal sealed partial class LossCheck(OsdState state, DiskLosses losses, HostedGroups groups)
{
    // A small disk is compared at once, and its warning has to reach the cluster's log all the same.
    private static readonly TimeSpan s_shortestWarning = TimeSpan.FromSeconds(20);

    private TimeSpan? _upSince;

    /// <summary>The OSD is up, and its PGs are about to peer.</summary>
    public void OnUp()
    {
        if (_upSince is not null)
        {
            return;
        }

        _upSince = state.Now;
        if (losses.Unchecked != DiskLoss.None)
        {
            Log.Lost(state.Logger, state.Id, DiskDurability.Describe(losses.Unchecked));
            foreach (PlacementGroup group in groups.All)
            {
                group.Receipts.Doubt(null, ReceiptCause.Repair);
            }
        }
        else if (losses.Trust.DoubtedBefore == state.Map!.FindOsd(state.Id)!.UpFrom)
        {
            Log.Doubted(state.Logger, state.Id);
        }
    }

    public void Tick()
    {
        if (
            losses.Unchecked != DiskLoss.None
            && state.Now - _upSince >= s_shortestWarning
            && !groups.All.Any(group => group.Receipts.HasDoubts)
        )
        {
            var transaction = new Transaction();
            losses.OnChecked(transaction);
            state.Store.Submit(transaction, null, 0);
            Log.Checked(state.Logger, state.Id);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(
            40,
            LogLevel.Warning,
            "{Osd} has lost confirmed writes: {Cause}. It takes them from the other copies, and compares all its data"
        )]
        public static partial void Lost(ILogger logger, OsdId osd, string cause);

        [LoggerMessage(
            41,
            LogLevel.Warning,
            "{Osd} finds its last writes torn, damaged or missing; its peers will tell whether they were acknowledged"
        )]
        public static partial void Doubted(ILogger logger, OsdId osd);

        [LoggerMessage(42, LogLevel.Information, "{Osd} has compared all its data with the other copies")]
        public static partial void Checked(ILogger logger, OsdId osd);
    }
}
