using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Finds out whether a PG goes on without writes that only OSDs had logged which were given up.</summary>
/// <param name="host">For this OSD's disk.</param>
/// <param name="state">The group's, with what everybody has told.</param>
internal sealed class LostLogCheck(IGroupEnvironment host, GroupState state)
{
    /// <summary>The loss, if the interval starts with the log of this copy; the default if there is none.</summary>
    public LostLog Judge(PgInfo chosen)
    {
        if (state.Map.Level < FormatLevel.LostRanges || !state.HasEnough || !MayLackWrites(chosen.LastEpochStarted))
        {
            return default;
        }

        bool hasChoice =
            chosen.LastUpdate != PgVersion.Zero
            && state.Map.FindPool(state.Pool.OwnerId)?.Application != ProtectedPools.S3Application;
        return new LostLog(state.Interval, hasChoice ? LostLogStage.Undecided : LostLogStage.MarksAbsent);
    }

    private bool MayLackWrites(Epoch started)
    {
        PgHistory history = state.History;
        IEnumerable<PastInterval> bereft = history.Past.Where(interval =>
            interval.Last >= started && interval.Acting.Any(osd => IsGivenUp(osd, interval))
        );

        // Without any copy that has ever served, a survivor proves nothing: an operator may have removed its shard.
        return started == Epoch.None
            ? history.LastEpochStarted != Epoch.None
                || history.HasGap
                || bereft.Any()
                || RemovedGroups.Has(host.Store, state.Id)
            : bereft.Any(interval => LacksWitness(interval, started));
    }

    // A log of the interval itself is whole also where an operator has imported it, unless disks have cut it short.
    private bool LacksWitness(PastInterval interval, Epoch started)
    {
        DiskTrust[] disks = [.. interval.Acting.Select(osd => DiskOf(osd, interval)).OfType<DiskTrust>()];
        return disks.Length == 0 ? started < interval.First : disks.All(disk => disk.LostBefore > interval.First);
    }

    private bool IsGivenUp(OsdId osd, PastInterval interval) =>
        state.Map.FindOsd(osd) is not { } record || record.LostAt > interval.Last;

    // Null unless the OSD has answered with the disk that it had in the interval.
    private DiskTrust? DiskOf(OsdId osd, PastInterval interval)
    {
        (Epoch since, DiskTrust trust) =
            osd == state.Self ? (host.DiskSince, host.DiskTrust)
            : state.Peers.TryGetValue(osd, out PeerState? peer) && peer.HasInfo ? (peer.DiskSince, peer.DiskTrust)
            : (Epoch.None, default);
        return Survivors.WasThere(since, interval.First) ? trust : null;
    }
}
