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

    // A transfer that keeps others waiting so long is a long one. Those share places of their own until they end.
    private static readonly TimeSpan s_shortSlice = TimeSpan.FromSeconds(2);

    // What waits for its mirror so long counts as left out.
    private static readonly TimeSpan s_longestWait = TimeSpan.FromMinutes(15);

    private readonly SortedDictionary<string, List<(MirrorVerdict Verdict, TimeSpan Since)>> _uncopied = new(
        StringComparer.Ordinal
    );
    private readonly SortedDictionary<string, Job> _jobs = new(StringComparer.Ordinal);
    private readonly Dictionary<Guid, SiteState?> _heard = [];

    // Short transfers wait only for each other, and long ones for all.
    private readonly Dictionary<Guid, (LinkClock All, LinkClock Short)> _links = [];
    private readonly ChoreRunner _chores = new(site.Time, static (_, _) => { }) { Describe = describe };
    private readonly Places _local = new(MostAtOnce);
    private readonly Places _fetching = new(MostAtOnce);
    private readonly Places _fetchingLong = new(MostAtOnce);
    private readonly long _began = site.Time.GetTimestamp();
    private SortedDictionary<string, MirrorRecord> _mirrors = [];
    private SortedDictionary<string, MirrorPeer> _peers = [];
    private (string Name, string Problem)[] _stranded = [];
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

    /// <summary>What has failed more than once in a row, by mirror, peer or pool, and the removed peers that single
    /// mirrors still go to.</summary>
    public IEnumerable<(string Name, string Problem)> Problems =>
        (
            from name in _jobs.Keys
            let failures = _chores.FailuresOf(name)
            where failures.Count > 1
            select (name, failures.Reason)
        ).Concat(_stranded);

    /// <summary>What is left out of each pool of which something is wished, as of the last look at it. Each verdict
    /// is <see cref="MirrorStanding.Excused"/>, or else nobody has asked for it.</summary>
    public IEnumerable<(string Pool, MirrorVerdict[] Verdicts)> LeftOut =>
        _uncopied.Select(pool =>
            (
                pool.Key,
                pool.Value.Where(one =>
                        one.Verdict.Standing >= MirrorStanding.Excused || Now - one.Since > s_longestWait
                    )
                    .Select(one => one.Verdict)
                    .ToArray()
            )
        );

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

    // The primary's plan, if this secondary has another.
    private static MirrorPlan? NewPlanOf(MirrorRecord own, MirrorRecord? peer) =>
        own.Role == MirrorRole.Secondary
        && peer is { Role: MirrorRole.Primary }
        && (peer.Plan with { Peer = own.Plan.Peer }) is var plan
        && plan != own.Plan
            ? plan
            : null;

    // Only when the peer has the last one: nothing piles up behind a link that is cut.
    private bool WantsMoment(MirrorRecord own, MirrorRecord? peer) =>
        BothRun(own, peer)
        && own.Role == MirrorRole.Primary
        && peer!.Role == MirrorRole.Secondary
        && own.Newest?.Name == peer.Newest?.Name
        && (IsDue(own, site.Time.GetUtcNow()) || own.Members.Length > own.Newest?.Parts.Length);

    private Work Judge(MirrorRecord own, SiteState? heard)
    {
        MirrorRecord? peer = heard?.Find(own);
        return own.Role == MirrorRole.Secondary && BothRun(own, peer) && own.IsBehind(peer!) ? Work.Fetch
            : own.Role > MirrorRole.Primary
            || own.IsUntidy
            || own.Heritage is not null
            || WantsMoment(own, peer)
            || NewPlanOf(own, peer) is not null
            || (heard is not null && own.Common != (peer is null ? null : own.CommonWith(peer)?.Name))
                ? Work.Local
            : Work.None;
    }

    private async Task LookAsync(CancellationToken cancellation)
    {
        // In this order, a new mirror is never seen without its new peer.
        (_mirrors, _peers) = (await site.Mirrors.ListAsync(cancellation), await site.Peers.ListAsync(cancellation));
        _hasRecords = true;
        var wishes = new PoolWishes(site, cancellation);
        SortedDictionary<string, PoolWish> wished = await wishes.ListAsync();
        _stranded = [.. MirrorCoverage.FindStranded(_mirrors.Values, _peers.Keys, wished.Keys)];
        TimeSpan began = Now;
        foreach (Guid gone in _heard.Keys.Where(fsid => !_peers.ContainsKey(fsid.ToString())).ToArray())
        {
            _heard.Remove(gone);
        }

        foreach (MirrorPeer peer in _peers.Values)
        {
            Start($"peer {peer.Site.Name}", Work.Ask, () => HearAsync(peer, cancellation));
        }

        Start("the wishes of former peers", Work.Ask, wishes.TrimAsync, s_slice);
        string[] pools = [.. PoolScene.PoolsOf(wished.Keys, _mirrors.Values)];
        foreach (string gone in _uncopied.Keys.Except(pools).ToArray())
        {
            _uncopied.Remove(gone);
        }

        foreach (string pool in pools)
        {
            Start(
                $"pool {pool}",
                Work.Ask,
                () => TendAsync(pool, wished.GetValueOrDefault(pool), cancellation),
                s_slice
            );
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

    private async Task TendAsync(string pool, PoolWish? wish, CancellationToken cancellation)
    {
        List<MirrorVerdict> verdicts = await PoolMirrors.EnableAsync(site, pool, wish, cancellation);
        ILookup<(VolumeName, MirrorStanding), TimeSpan> since = (_uncopied.GetValueOrDefault(pool) ?? []).ToLookup(
            one => (one.Verdict.Name, one.Verdict.Standing),
            one => one.Since
        );
        _uncopied[pool] =
        [
            .. verdicts
                .Where(one => one.Standing != MirrorStanding.Copied)
                .Select(one => (one, since[(one.Name, one.Standing)].FirstOrDefault(Now))),
        ];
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

        await new PoolWishes(site, cancellation).HearAsync(peer, state.Wishes);
        await FollowOffersAsync(peer, state, cancellation);
    }

    private async Task FollowOffersAsync(MirrorPeer peer, SiteState state, CancellationToken cancellation)
    {
        string? problem = null;
        foreach (
            MirrorRecord one in state.Mirrors.Where(one =>
                peer.Receives && one.Role == MirrorRole.Primary && _mirrors.GetValueOrDefault(one.Name)?.Id != one.Id
            )
        )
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

            // Without a turn, which would interrupt the work of this site's own mirror at each contact.
            if (_mirrors.GetValueOrDefault(one.Name) is { } twin && !IsCopyFrom(twin))
            {
                problem ??= $"it offers {one.Name}, and this site has another mirror of that name: disable one";
                continue;
            }

            try
            {
                await InTurnAsync(one.Name, turn =>
                    turn.Found is null ? turn.SaveAsync(copy) : turn.MakeWayAsync(copy)
                );
            }
            catch (VolumeException e)
            {
                problem ??= $"it offers {one.Name}: {e.Message}";
            }
        }

        // The peer has ended these before anything came, so there is nothing to keep.
        foreach (MirrorRecord own in _mirrors.Values.Where(own => IsVoid(own) && state.Find(own) is null))
        {
            await InTurnAsync(own.Name, turn =>
                turn.Found is { } found && found.Id == own.Id && IsVoid(found)
                    ? turn.SaveAsync(null)
                    : Task.CompletedTask
            );
        }

        if (problem is not null)
        {
            throw new VolumeException(VolumeProblem.Exists, problem);
        }

        bool IsCopyFrom(MirrorRecord own) => own.Role == MirrorRole.Secondary && own.Plan.Peer == peer.Site.Fsid;

        bool IsVoid(MirrorRecord own) => IsCopyFrom(own) && own.Members.Length == 0;

        // Other work must not cut off the end of a mirror again and again.
        Task InTurnAsync(string name, Func<MirrorTurn, Task> work) =>
            MirrorTurn.RunAsync(site, name, isCommand: _mirrors.ContainsKey(name), work, cancellation);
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
        if (NewPlanOf(turn.Record, other) is { } plan)
        {
            await turn.SaveAsync(turn.Record with { Plan = plan });
        }

        if (WantsMoment(turn.Record, other))
        {
            _ = await turn.AdmitAsync(); // the look at the pool reports a refusal
            Moment moment = await turn.TakeMomentAsync();
            await turn.SaveAsync(turn.Record with { Moments = [.. turn.Record.Moments, moment], IsUntidy = false });
        }
        else if (Judge(turn.Record, heard) == Work.Fetch)
        {
            await FetchAsync(turn, other!);
        }
    }

    private async Task FetchAsync(MirrorTurn turn, MirrorRecord other)
    {
        Job job = _jobs[turn.Record.Name];
        bool isLong = job.IsLong;
        (Places places, TimeSpan until) = isLong ? (_fetchingLong, Now + s_slice) : (_fetching, Now + s_shortSlice);
        Guid fsid = turn.Record.Plan.Peer;
        MirrorPeer peer = await site.GetPeerAsync(fsid, turn.Cancellation);
        _links.TryAdd(fsid, (new LinkClock(site.Times.Poll), new LinkClock(site.Times.Poll)));
        (LinkClock ofAll, LinkClock ofShort) = _links[fsid];
        (TimeSpan used, TimeSpan unpaid) = (default, default);
        await WaitAsync(isLong ? ofAll.Take(Now, default) : default);
        await new MirrorReceiver(turn, site.Connect(peer), GoesOnAsync).RunAsync(other);
        if (turn.Record.Transfer is null)
        {
            job.IsLong = false;
            await WaitAsync(unpaid > TimeSpan.Zero ? ofShort.Take(Now, unpaid) : default);
        }

        async Task<bool> GoesOnAsync(int bytes, bool hasAdvanced)
        {
            long limit = _peers.GetValueOrDefault(fsid.ToString())?.Limit ?? 0;
            TimeSpan cost = limit > 0 ? TimeSpan.FromSeconds((double)bytes / limit) : default;
            used += cost;

            // It must not wait for the long ones in a place of the short ones. It does so when it begins again.
            bool turnsLong = !isLong && used > s_shortSlice;
            unpaid = turnsLong ? cost : default;
            TimeSpan behindAll = ofAll.Take(Now, cost);
            await WaitAsync(
                limit == 0 || turnsLong ? default
                : isLong ? behindAll
                : ofShort.Take(Now, cost)
            );
            bool givesWay = turnsLong || (hasAdvanced && places.AreWanted && Now > until);
            job.IsLong |= givesWay;
            return !givesWay && _heard.GetValueOrDefault(fsid)?.Find(turn.Record) is not { IsPaused: true };
        }

        Task WaitAsync(TimeSpan time) => Task.Delay(time, site.Time, turn.Cancellation);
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
            Places? places = kind switch
            {
                Work.Ask => null,
                Work.Fetch => job.IsLong ? _fetchingLong : _fetching,
                _ => _local,
            };
            await _chores.TryAsync(name, CancellationToken.None, () => places?.RunAsync(work) ?? work());
            job.NotBefore = Now + rest + (site.Times.Poll * Math.Min(_chores.FailuresOf(name).Count, 10));
        }
    }

    private sealed class Job
    {
        public Task Task { get; set; } = Task.CompletedTask;

        public TimeSpan WantedAt { get; set; }

        public TimeSpan NotBefore { get; set; }

        /// <summary>Its transfer has had to give way, and has not ended since.</summary>
        public bool IsLong { get; set; }
    }
}
