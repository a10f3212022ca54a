using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tiers;

/// <summary>A tier that an operator asks for, within the limits that hold in any cluster.</summary>
/// <param name="DeviceClass">Empty for all OSDs.</param>
/// <param name="Size">Copies or shards.</param>
/// <param name="Layout">Null for copies.</param>
internal sealed record TierSpec(string DeviceClass, int Size, StripeLayout? Layout)
{
    /// <summary>Its number of PGs; 0 leaves it to the monitors.</summary>
    public int PgCount { get; init; }

    /// <summary>As <see cref="PoolRules.Choose"/> takes it.</summary>
    public string FailureDomain { get; init; } = "";

    /// <summary>A CRUSH rule's name; empty lets the monitors choose one.</summary>
    public string Rule { get; init; } = "";

    /// <summary>As <see cref="PoolInfo.Redundancy"/>.</summary>
    public string Redundancy => Layout?.ToString() ?? Size.ToString(CultureInfo.InvariantCulture);

    /// <summary>The tiers that its pool has already. It takes their failure domain if it names none and fits.</summary>
    public IReadOnlyList<PoolInfo> Others { get; init; } = [];

    /// <summary>Checks a request.</summary>
    /// <exception cref="RefusedException">It is wrong.</exception>
    public static TierSpec Of(PoolTierSpec? request)
    {
        if (request is not { DeviceClass.Length: > 0 } || (request.Rule.Length > 0 && request.FailureDomain.Length > 0))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"a tier needs a device class, or '{PoolRules.AnyClass}'; it may have a rule or a failure domain, but "
                    + "not both"
            );
        }

        TierSpec spec = Parse(request.Redundancy, request.StripeUnit) with
        {
            DeviceClass = request.DeviceClass == PoolRules.AnyClass ? "" : request.DeviceClass,
            PgCount = int.CreateSaturating(request.PgNum),
            FailureDomain = request.FailureDomain,
            Rule = request.Rule,
        };
        PoolLimits.JudgeSizes(spec.Size, 1, Math.Max(1, spec.PgCount), spec.Size);
        return spec;
    }

    /// <summary>Reads a number of copies or a code, as a tier on all OSDs.</summary>
    /// <exception cref="RefusedException">The text is neither, or out of range.</exception>
    public static TierSpec Parse(string redundancy, uint stripeUnit = 0)
    {
        if (StripeLayout.Parse(redundancy) is { } code)
        {
            StripeLayout layout = ErasurePools.LayoutOf(
                new PoolCreateRequest
                {
                    Type = PoolType.Erasure,
                    DataChunks = (uint)code.DataShards,
                    CodingChunks = (uint)code.ParityShards,
                    StripeUnit = stripeUnit,
                }
            )!;
            return new TierSpec("", layout.Shards, layout);
        }

        return
            int.TryParse(redundancy, NumberStyles.None, CultureInfo.InvariantCulture, out int copies)
            && copies is >= 1 and <= PoolLimits.MostCopies
            ? new TierSpec("", copies, null)
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"a redundancy is 1 to {PoolLimits.MostCopies} copies, or data and parity shards as in 4+2; "
                    + $"'{redundancy}' is neither"
            );
    }

    /// <summary>Whether a pool of the map has this class and redundancy.</summary>
    public bool Describes(CrushMap crush, PoolInfo store) =>
        store.Redundancy == Redundancy && PoolRules.ClassOf(crush, store) == DeviceClass;

    /// <summary>Makes the record of the pool that is to store the tier, and adds its rule to the draft.</summary>
    /// <param name="draft">The map; it gets no pool yet.</param>
    /// <param name="name">The pool's name.</param>
    /// <param name="isConfirmed">The operator accepts a tier that cannot be placed whole.</param>
    /// <exception cref="RefusedException">The cluster cannot place it.</exception>
    /// <exception cref="ArgumentException">There is no such failure domain.</exception>
    public PoolInfo Place(MapDraft draft, string name, bool isConfirmed)
    {
        var store = new PoolInfo
        {
            Id = draft.NextPoolId,
            Name = name,
            Layout = Layout,
            Size = Size,
            MinSize = Layout is null ? Size - (Size / 2) : ErasurePools.DefaultMinSize(Layout),
            PgCount = PgCount == 0 ? PoolLimits.DefaultGroups : PgCount,
            Autoscale = PgCount == 0 ? PgAutoscale.On : PgAutoscale.Off,
            Created = draft.Epoch,
        };
        store = store with { RuleId = ChooseRule(draft, store) };
        if (PoolLimits.TooManyGroups(draft, (long)store.PgCount * Size) is { } many)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"with {store.PgCount} more pgs of {Size} {store.PartsName}, {many}; add OSDs, or give the tier fewer "
                    + "with --pg-num of 'storage pool create' or 'storage pool tier add'"
            );
        }

        return !isConfirmed && PlacementRoom.Judge(draft, null, store, draft.Crush) is { } shortage
            ? throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"as {this}, {shortage.Text}; take "
                    + $"fewer {store.PartsName}, add OSDs or hosts, or confirm (--yes-i-really-mean-it)"
            )
            : store;
    }

    /// <summary>As operators write it, such as <c>hdd:4+2</c>.</summary>
    public override string ToString() => $"{(DeviceClass.Length > 0 ? DeviceClass : PoolRules.AnyClass)}:{Redundancy}";

    // A tier that does not fit is placed as a new pool would be. The command's answer and health then warn of it.
    private string ChooseDomain(MapDraft draft, PoolInfo store)
    {
        int widest = PoolPromise.WidestDomain(draft.Crush, Others);
        if (FailureDomain.Length > 0 || widest == 0)
        {
            return FailureDomain;
        }

        string domain = PoolPromise.NameOf(draft.Crush, widest);
        string? only = DeviceClass.Length > 0 ? DeviceClass : null;
        return PoolRules.FewestPerDomain(draft.Crush, draft.Osds, store, domain, only) is null ? "" : domain;
    }

    private int ChooseRule(MapDraft draft, PoolInfo store)
    {
        if (Rule.Length > 0)
        {
            int own = draft.Crush.FindRule(Rule);
            return own < 0 ? throw new RefusedException(RefusalReason.NotFound, $"there is no CRUSH rule '{Rule}'")
                : Describes(draft.Crush, store with { RuleId = own }) ? own
                : throw new RefusedException(
                    RefusalReason.InvalidRequest,
                    $"rule '{Rule}' takes the class '{TierNames.OfClass(draft.Crush, store with { RuleId = own })}': "
                        + "name that class for the tier"
                );
        }

        string[] classes = TierOrder.ClassesOf(draft);
        if (DeviceClass.Length > 0 && !classes.Contains(DeviceClass))
        {
            throw new RefusedException(
                RefusalReason.NotFound,
                $"no OSD has the device class '{DeviceClass}'"
                    + NearestName.Suggest(DeviceClass, [.. classes, PoolRules.AnyClass])
            );
        }

        (CrushMap crush, string rule) = PoolRules.Choose(draft, store, ChooseDomain(draft, store), DeviceClass);
        if (!ReferenceEquals(crush, draft.Crush))
        {
            draft.SetCrush(crush);
        }

        return crush.FindRule(rule);
    }
}
