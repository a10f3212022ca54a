using Storage.Block;
using Storage.Reactor;

namespace Storage.Mirror;

/// <summary>Does a site's mirroring: asks its peers, takes moments, and fetches theirs. One runs for each cluster; two
/// at a time do no harm.</summary>
/// <param name="site">The cluster.</param>
/// <param name="describe">Logs, and says in a line, why something has failed that will be tried again.</param>
public sealed class MirrorAgent(MirrorSite site, Func<Exception, string> describe)
{
    private const int MostAtOnce = 4;

    // A long transfer makes room after so long if others wait; and so often pools are searched for new volumes.
    private static readonly TimeSpan s_slice = TimeSpan.FromSeconds(30);

    private readonly SortedDictionary<string, Job> _jobs = new(StringComparer.Ordinal);
    private readonly Dictionary<Guid, SiteState?> _heard = [];
    private readonly Dictionary<Guid, TimeSpan> _linkFreeAt = [];
    private readonly ChoreRunner _chores = new(site.Time, static (_, _) => { }) { Describe = describe };
    private readonly Places _local = new(MostAtOnce);
    private readonly Places _fetching = new(MostAtOnce);
    private readonly long _began = site.Time.GetTimestamp();
    private SortedDictionary<string, MirrorRecord> _mirrors = [];
    private SortedDictionary<string, MirrorPeer> _peers = [];
    private bool _hasRecords;

    private enum Work
    {
        None,
        Ask,
        Local,
        Fetch,
    }

    /// <summary>How each mirror fares, as of the last contact with its peer.</summary>
    public IEnumerable<MirrorStatus> Statuses =>
        _mirrors.Values.Select(mirror => new MirrorStatus(
            mirror,
            _heard.GetValueOrDefault(mirror.Plan.Peer),
            site.Time.GetUtcNow()
        ));

    /// <summary>What has failed more than once in a row, by mirror, peer or pool.</summary>
    public IEnumerable<(string Name, string Problem)> Problems =>
        from name in _jobs.Keys
        let failures = _chores.FailuresOf(name)
        where failures.Count > 1
        select (name, failures.Reason);

    /// <summary>Whether the records were read, and each peer has answered or has failed to.</summary>
    public bool HasAskedAllPeers => _hasRecords && _peers.Values.All(peer => _heard.ContainsKey(peer.Site.Fsid));

    /// <summary>Each peer, with the <see cref="SiteState.KnownStep"/> of its last answer, or 0. Null until the records
    /// were read.</summary>
    public IReadOnlyList<(string Name, uint Step)>? PeerSteps =>
        _hasRecords
            ?
            [
                .. _peers.Values.Select(peer =>
                    (peer.Site.Name, _heard.GetValueOrDefault(peer.Site.Fsid)?.KnownStep ?? 0)
                ),
            ]
            : null;

    private TimeSpan Now => site.Time.GetElapsedTime(_began);

    /// <summary>Ends with the cancellation.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        await _chores.RepeatAsync("mirroring", site.Times.Poll, PollAsync, cancellation, beginsAtOnce: true);
        await Task.WhenAll(_jobs.Values.Select(job => job.Task));

        Task PollAsync()
        {
            Start(
                "the records",
                Work.Ask,
                () => LookAsync(cancellation),
                TimeSpan.FromMilliseconds(2 * _mirrors.Count)
            );
            return Task.CompletedTask;
        }
    }

    // Each mirror has its own place in the interval, so that they do not all begin at once.
    private static bool IsDue(MirrorRecord own, DateTimeOffset now)
    {
        long every = own.Plan.Every.Ticks,
            phase = (long)((double)own.Id / uint.MaxValue * every);
        return (now.UtcTicks + phase) / every != (own.Newest?.Taken.UtcTicks + phase) / every;
    }

    private static bool BothRun(MirrorRecord own, MirrorRecord? peer) => !own.IsPaused && peer is { IsPaused: false };

    // Only when the peer has the last one: nothing piles up behind a link that is cut.
    private bool WantsMoment(MirrorRecord own, MirrorRecord? peer) =>
        BothRun(own, peer)
        && own.Role == MirrorRole.Primary
        && peer!.Role == MirrorRole.Secondary
        && own.Newest?.Name == peer.Newest?.Name
        && IsDue(own, site.Time.GetUtcNow());

    private Work Judge(MirrorRecord own, SiteState? heard)
    {
        MirrorRecord? peer = heard?.Find(own);
        return own.Role == MirrorRole.Secondary && BothRun(own, peer) && own.IsBehind(peer!) ? Work.Fetch
            : own.Role > MirrorRole.Primary
            || own.IsUntidy
            || WantsMoment(own, peer)
            || (heard is not null && own.Common != (peer is null ? null : own.CommonWith(peer)?.Name))
                ? Work.Local
            : Work.None;
    }

    private async Task LookAsync(CancellationToken cancellation)
    {
        (_peers, _mirrors) = (await site.Peers.ListAsync(cancellation), await site.Mirrors.ListAsync(cancellation));
        _hasRecords = true;
        SortedDictionary<string, MirrorPlan> pools = await site.Pools.ListAsync(cancellation);
        TimeSpan began = Now;
        foreach (Guid gone in _heard.Keys.Where(fsid => !_peers.ContainsKey(fsid.ToString())).ToArray())
        {
            _heard.Remove(gone);
        }

        foreach (MirrorPeer peer in _peers.Values)
        {
            Start($"peer {peer.Site.Name}", Work.Ask, () => HearAsync(peer, cancellation));
        }

        foreach ((string pool, MirrorPlan plan) in pools)
        {
            Start($"pool {pool}", Work.Ask, () => PoolMirrors.EnableAsync(site, pool, plan, cancellation), s_slice);
        }

        foreach (MirrorRecord own in _mirrors.Values)
        {
            if (Judge(own, _heard.GetValueOrDefault(own.Plan.Peer)) is not Work.None and var work)
            {
                Start(own.Name, work, () =>
                    MirrorTurn.RunAsync(site, own.Name, isCommand: false, AdvanceAsync, cancellation)
                );
            }
        }

        foreach (
            string idle in _jobs
                .Where(job => job.Value.Task.IsCompleted && job.Value.WantedAt < began)
                .Select(job => job.Key)
                .ToArray()
        )
        {
            _jobs.Remove(idle);
            _chores.Forget(idle);
        }

        await TellProblemsAsync(cancellation);
    }

    private async Task TellProblemsAsync(CancellationToken cancellation)
    {
        SortedDictionary<string, string> told = await site.Problems.ListAsync(cancellation);
        Dictionary<string, string> now = Problems.ToDictionary();
        foreach (
            string name in told
                .Keys.Union(now.Keys)
                .Where(name => told.GetValueOrDefault(name) != now.GetValueOrDefault(name))
        )
        {
            await site.Problems.PutAsync(name, now.GetValueOrDefault(name), cancellation);
        }
    }

    private async Task HearAsync(MirrorPeer peer, CancellationToken cancellation)
    {
        SiteState? state = null;
        try
        {
            state = await site.AskAsync(peer, cancellation);
        }
        finally
        {
            _heard[peer.Site.Fsid] = state;
        }

        if (peer.Site.Follow(state) is var contact && contact != peer.Site)
        {
            string key = peer.Site.Fsid.ToString();
            await site.Peers.PutAsync(key, peer with { Site = contact }, cancellation, site.Peers.If(key, peer));
        }

        MirrorRecord[] offered = [.. state.Mirrors.Where(one => peer.Receives && one.Role == MirrorRole.Primary)];
        foreach (MirrorRecord one in offered.Where(one => !_mirrors.ContainsKey(one.Name)))
        {
            var copy = new MirrorRecord(
                one.Name,
                one.Id,
                one.IsGroup,
                one.Plan with
                {
                    Peer = peer.Site.Fsid,
                },
                MirrorRole.Secondary,
                site.Time.GetUtcNow(),
                [],
                []
            );
            await MirrorTurn.RunAsync(
                site,
                one.Name,
                isCommand: false,
                turn => turn.SaveAsync(turn.Found ?? copy),
                cancellation
            );
        }

        if (Array.Find(offered, one => _mirrors.GetValueOrDefault(one.Name) is { } own && own.Id != one.Id) is { } twin)
        {
            throw new VolumeException(
                VolumeProblem.Exists,
                $"it offers {twin.Name}, and this site has another mirror of that name: disable one"
            );
        }
    }

    private async Task AdvanceAsync(MirrorTurn turn)
    {
        await turn.SettleAsync();
        if (turn.Found is null)
        {
            return;
        }

        SiteState? heard = _heard.GetValueOrDefault(turn.Record.Plan.Peer);
        MirrorRecord? other = heard?.Find(turn.Record);
        await (heard is null ? Task.CompletedTask : turn.ConfirmAsync(other));
        await turn.TidyAsync();
        if (WantsMoment(turn.Record, other))
        {
            await turn.AdmitAsync();
            Moment moment = await turn.TakeMomentAsync();
            await turn.SaveAsync(turn.Record with { Moments = [.. turn.Record.Moments, moment], IsUntidy = false });
        }
        else if (Judge(turn.Record, heard) == Work.Fetch)
        {
            TimeSpan began = Now;
            MirrorPeer peer = await site.GetPeerAsync(turn.Record.Plan.Peer, turn.Cancellation);
            await new MirrorReceiver(turn, site.Connect(peer), bytes => PaceAsync(turn, bytes, began)).RunAsync(other!);
        }
    }

    // All transfers from one peer share its limit.
    private async Task<bool> PaceAsync(MirrorTurn turn, int bytes, TimeSpan began)
    {
        Guid fsid = turn.Record.Plan.Peer;
        if (_peers.GetValueOrDefault(fsid.ToString()) is { Limit: > 0 } peer)
        {
            long free = Math.Max(_linkFreeAt.GetValueOrDefault(fsid).Ticks, (Now - site.Times.Poll).Ticks);
            _linkFreeAt[fsid] = new TimeSpan(free) + TimeSpan.FromSeconds((double)bytes / peer.Limit);
            await Task.Delay(new TimeSpan(Math.Max(0, (_linkFreeAt[fsid] - Now).Ticks)), site.Time, turn.Cancellation);
        }

        return _heard.GetValueOrDefault(fsid)?.Find(turn.Record) is not { IsPaused: true }
            && !(_fetching.AreWanted && Now - began > s_slice);
    }

    // Unless it runs or rests.
    private void Start(string name, Work kind, Func<Task> work, TimeSpan rest = default)
    {
        Job job = _jobs[name] = _jobs.GetValueOrDefault(name) ?? new Job();
        job.WantedAt = Now;
        if (!job.Task.IsCompleted || Now < job.NotBefore)
        {
            return;
        }

        job.Task = TryAsync();
        job.Task.Watch();

        async Task TryAsync()
        {
            Places? places = kind == Work.Ask ? null : (kind == Work.Fetch ? _fetching : _local);
            await _chores.TryAsync(name, CancellationToken.None, () => places?.RunAsync(work) ?? work());
            job.NotBefore = Now + rest + (site.Times.Poll * Math.Min(_chores.FailuresOf(name).Count, 10));
        }
    }

    private sealed class Job
    {
        public Task Task { get; set; } = Task.CompletedTask;

        public TimeSpan WantedAt { get; set; }

        public TimeSpan NotBefore { get; set; }
    }
}
