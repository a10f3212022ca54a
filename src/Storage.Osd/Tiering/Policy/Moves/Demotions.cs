using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Knows some of the coldest objects of the faster tiers, and moves them down while their disks are above the target,
/// or their tier is above its budget. Cold objects have no counters, so they are found by samples: a PG lists its
/// objects by hash, which is a random order. Each demotion and each offer of a hot object pays for 16 more samples;
/// nothing is read without one of these. All pools of the OSD compete in one list.
/// </summary>
internal sealed class Demotions(OsdState state, BackgroundWork work, HeatMeter meter, LedGroups groups, TierRoom room)
    : ReadingWork(state, work),
        IMoveSource
{
    private const int MostKnown = 64;
    private const int SamplesPerUse = 16;
    private const uint MinutesBetweenVainSearches = 10;
    private const uint RestAfterFailure = 60;
    private const float Tolerance = 1.5f;

    // Above that of any object without a wish, so that those leave first on all primaries.
    private const float DensityOfWished = 1e30f;

    // In this time the other primaries notice that a disk is too full, take samples, and tell of them.
    private static readonly TimeSpan s_agreement = TimeSpan.FromSeconds(3);

    private readonly OsdState _state = state;
    private List<Resident> _coldest = [];
    private TimeSpan _relaxedAt;
    private LedGroup? _sampled;
    private long _offeredTier; // whose budget the last offer needed; 0 for none
    private int _nextGroup;
    private int _samplesOwed;
    private uint _searchedAt = uint.MaxValue / 2;

    private sealed record Resident(LedGroup Group, ObjectId Id, long Bytes);

    /// <summary>Whether a tier has lost its headroom, so that new objects start in a slower one.</summary>
    public bool IsUrgent => groups.All.Exists(group => MayDemote(group) && room.LacksHeadroom(group.State));

    /// <summary>Whether a hot object is to take the place of the coldest that the members of a PG know.</summary>
    /// <param name="group">The PG that would get the object.</param>
    /// <param name="certainHeat">The object's.</param>
    /// <param name="bytes">Its size.</param>
    /// <param name="isForBudget">Only this primary's objects of the same tier can make room.</param>
    public bool WouldGiveWay(GroupState group, float certainHeat, long bytes, bool isForBudget)
    {
        _samplesOwed = Math.Min(_samplesOwed + SamplesPerUse, MostKnown);
        Sort();
        _offeredTier = isForBudget ? group.Pool.Id : 0;
        float coldest = isForBudget
            ? DensityOf(_coldest.Find(resident => resident.Group.State.Pool.Id == _offeredTier))
            : Math.Min(DensityOf(_coldest.FirstOrDefault()), room.ColdestOfOthers(group).Any);
        return HeatRules.Displaces(certainHeat, bytes, coldest);
    }

    /// <summary>Keeps what other OSDs are told up to date.</summary>
    public void Tick()
    {
        bool areDisksPressed = groups.All.Exists(group => MayDemote(group) && room.AreDisksPressed(group.State));
        _relaxedAt = areDisksPressed ? _relaxedAt : _state.Now;
        if (_coldest.Count > 0)
        {
            Sort();
        }

        room.Tell(new ColdestObjects(DensityOf(_coldest.FirstOrDefault()), DensityOf(FindColdestPressed())));
    }

    public PlannedMove? Take()
    {
        if (_samplesOwed > SamplesPerUse || !groups.All.Exists(IsPressed))
        {
            return null;
        }

        Sort();
        if (FindColdestPressed() is not { } coldest || !IsItsTurn(coldest))
        {
            // The disks may be full of what cannot move, or another primary has colder objects and goes first.
            if (meter.Clock.Now - _searchedAt >= MinutesBetweenVainSearches)
            {
                (_samplesOwed, _searchedAt) = (MostKnown, meter.Clock.Now);
            }

            return null;
        }

        _coldest.Remove(coldest);
        _samplesOwed += SamplesPerUse;
        room.OnLeaving(coldest.Bytes);
        var claim = new MoveClaim(MoveReason.Demotion, meter.HeatOf(coldest.Group.KeyOf(coldest.Id)));
        return new PlannedMove(
            coldest.Group,
            coldest.Id,
            coldest.Bytes,
            TierChoice.Below(coldest.Group.State.Pool),
            claim
        );
    }

    public void OnEnded(PlannedMove move, MoveOutcome outcome)
    {
        if (outcome is not (MoveOutcome.Moved or MoveOutcome.NotThere))
        {
            meter.Rest(move.Group.KeyOf(move.Id), RestAfterFailure);
        }
    }

    /// <summary>An object has left its PG.</summary>
    public void OnGone(LedGroup group, ObjectId id) =>
        _coldest.RemoveAll(resident => resident.Group == group && resident.Id == id);

    protected override bool Prepare()
    {
        if (_samplesOwed == 0)
        {
            return false;
        }

        List<LedGroup> pressed = groups.All.FindAll(IsPressed),
            wanted = pressed.Count > 0 ? pressed : groups.All.FindAll(MayDemote);
        if (pressed.Count == 0 && wanted.Exists(group => group.State.Pool.Id == _offeredTier))
        {
            wanted.RemoveAll(group => group.State.Pool.Id != _offeredTier);
        }

        if (wanted.Count == 0)
        {
            _samplesOwed = 0;
            return false;
        }

        if (_coldest.Count == MostKnown)
        {
            _coldest.RemoveAll(resident => !wanted.Contains(resident.Group));
        }

        _sampled = wanted[_nextGroup = (_nextGroup + 1) % wanted.Count];
        return true;
    }

    protected override void Fetch(FetchWait wait)
    {
        if (_sampled!.IsReadable)
        {
            _sampled.FetchListing(_sampled.SampleCursor, IdsPerStep, wait);
        }
    }

    protected override void Step()
    {
        (LedGroup group, int samples) = (_sampled!, 0);
        if (group.IsReadable)
        {
            List<ObjectId> ids = group.List(group.SampleCursor, IdsPerStep, out ObjectId? next);
            group.SampleCursor = next;
            foreach (
                TieredObject found in ids.Select(group.Inspect)
                    .Where(one => one is { IsMovable: true, IsMetadata: false } && MayLeave(group, one.Wish))
            )
            {
                samples++;
                OnGone(group, found.Id);
                _coldest.Add(new Resident(group, found.Id, found.Bytes));
            }

            Sort();
        }

        _samplesOwed = Math.Max(0, _samplesOwed - Math.Max(1, samples));
    }

    private static bool MayDemote(LedGroup group) => TierChoice.HasSlower(group.State.Pool) && group.MayMoveByHeat;

    private static TierWish WishOf(Resident resident) => TierChoice.WishOf(resident.Group.State, resident.Id.Name);

    // Objects grow after they were placed, so wished ones alone can fill a disk beyond the limit for its backfills.
    private bool MayLeave(LedGroup group, TierWish wish) =>
        wish == TierWish.Auto || (wish == TierWish.Fast && room.LacksHeadroom(group.State));

    private bool IsPressed(LedGroup group) => MayDemote(group) && room.IsPressed(group.State);

    private bool IsItsTurn(Resident resident)
    {
        if (room.IsOverBudget(resident.Group.State))
        {
            return true; // each primary has its own
        }

        (ColdestObjects others, float own) = (room.ColdestOfOthers(resident.Group.State), DensityOf(resident));
        return _state.Now - _relaxedAt >= s_agreement
            ? own <= others.Pressed * Tolerance
            : float.IsFinite(others.Any) && own <= others.Any * Tolerance;
    }

    private Resident? FindColdestPressed() => _coldest.Find(resident => IsPressed(resident.Group));

    private float DensityOf(Resident? resident) =>
        resident is null ? float.PositiveInfinity
        : WishOf(resident) == TierWish.Fast ? DensityOfWished
        : HeatRules.DensityOf(
            meter.HeatOf(resident.Group.KeyOf(resident.Id)),
            meter.Clock.CoverageSince(resident.Group.Since),
            resident.Bytes
        );

    // By the heat of this moment. What has just moved goes last, and only from disks without headroom.
    private void Sort() =>
        _coldest = [
            .. _coldest
                .Select(resident => (Resident: resident, IsResting: meter.IsResting(resident.Group.KeyOf(resident.Id))))
                .Where(one =>
                    MayDemote(one.Resident.Group)
                    && MayLeave(one.Resident.Group, WishOf(one.Resident))
                    && (!one.IsResting || room.LacksHeadroom(one.Resident.Group.State))
                )
                .OrderBy(one => (one.IsResting, DensityOf(one.Resident)))
                .Take(MostKnown)
                .Select(one => one.Resident),
        ];
}
