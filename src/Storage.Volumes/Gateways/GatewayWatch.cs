using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>What is known of a gateway's life.</summary>
internal enum GatewayState
{
    /// <summary>It has not been watched for long enough.</summary>
    Unknown,

    /// <summary>It has shown a sign of life while it was watched.</summary>
    Alive,

    /// <summary>It has been silent for <see cref="VolumeLockTimes.Patience"/>, in at least a few answers, or its life
    /// was cleared away.</summary>
    Dead,
}

/// <summary>Watches signs of life of gateways, for as long as somebody waits for them.</summary>
internal sealed class GatewayWatch(IObjectClient client, long pool, TimeProvider time, VolumeLockTimes times)
{
    private const int AnswersBeforeGivingUp = 5;
    private const int AnswersBeforeProof = 3;
    private readonly Dictionary<(string Gateway, ulong Instance), Seen> _seen = [];
    private readonly long _began = time.GetTimestamp();

    /// <summary>Whether a gateway without clients should have left its volume by now. One that stays may never
    /// leave.</summary>
    public bool HasWaitedLong => time.GetElapsedTime(_began) >= 4 * times.Patience;

    /// <summary>Looks at one life of a gateway; to be called again and again.</summary>
    public async ValueTask<GatewayState> LookAsync(string gateway, ulong instance, CancellationToken cancellation)
    {
        IReadOnlyList<GatewayLife> lives = await GatewayLife.ListAsync(client, pool, gateway, cancellation);
        if (lives.FirstOrDefault(life => life.Instance == instance) is not { } watched)
        {
            return GatewayState.Dead;
        }

        Seen seen = Note(gateway, instance, watched.Renewals);
        return seen.HasMoved ? GatewayState.Alive
            : seen.Answers >= AnswersBeforeGivingUp && time.GetElapsedTime(seen.Since) >= times.Patience
                ? GatewayState.Dead
            : GatewayState.Unknown;
    }

    /// <summary>Looks at the gateway that has a volume or a snapshot open; to be called again and again.</summary>
    /// <param name="opener">Its entry in the header.</param>
    /// <param name="stays">Whether an entry is no longer expected to go by itself.</param>
    /// <param name="reread">Reads the header's entries again.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns><see cref="GatewayState.Alive"/> only if it also stays; who may still leave is unknown.</returns>
    public async ValueTask<GatewayState> LookAtOpenerAsync(
        VolumeOpener opener,
        Func<VolumeOpener, bool> stays,
        Func<ValueTask<VolumeOpeners>> reread,
        CancellationToken cancellation
    )
    {
        GatewayState state = await LookAsync(opener.Gateway, opener.Instance, cancellation);

        // The entry is older than the sign of life, and the gateway may have noted its client's end in between.
        return state != GatewayState.Alive || (stays(opener) && (await reread()).All.Any(IsStillThere))
            ? state
            : GatewayState.Unknown;

        bool IsStillThere(VolumeOpener listed) =>
            listed.Instance == opener.Instance && listed.Snapshot == opener.Snapshot && stays(listed);
    }

    /// <summary>Whether a gateway has certainly ended: no life under its name shows itself, and its port refuses
    /// connections.</summary>
    /// <param name="gateway">Its name.</param>
    /// <param name="volume">What is wanted of it.</param>
    /// <param name="call">Calls it.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask<bool> HasEndedAsync(
        string gateway,
        VolumeName volume,
        GatewayCall call,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<GatewayLife> lives = await ListAsync(gateway, cancellation);
        bool silent = lives.Count > 0;
        foreach (GatewayLife life in lives)
        {
            Seen seen = Note(gateway, life.Instance, life.Renewals);
            silent &=
                seen.Answers >= AnswersBeforeProof
                && time.GetElapsedTime(seen.Since) >= times.Silence
                && life.Address.Length > 0;
        }

        return silent && await CallAsync(lives, volume, call, cancellation);
    }

    /// <summary>Tells a gateway that somebody wants to write to a volume which it has locked, so that it looks at
    /// once.</summary>
    public async ValueTask CallAsync(
        string gateway,
        VolumeName volume,
        GatewayCall call,
        CancellationToken cancellation
    ) => await CallAsync(await ListAsync(gateway, cancellation), volume, call, cancellation);

    // Calls only speed things up: where nothing can be read of a gateway, nothing is known of it.
    private async ValueTask<IReadOnlyList<GatewayLife>> ListAsync(string gateway, CancellationToken cancellation)
    {
        try
        {
            return await GatewayLife.ListAsync(client, pool, gateway, cancellation);
        }
        catch (Exception e)
            when (e is MalformedDataException or ObjectOperationException { Result: not ResultCode.Blocklisted })
        {
            return [];
        }
    }

    // Whether nobody listens at any of the addresses.
    private static async ValueTask<bool> CallAsync(
        IReadOnlyList<GatewayLife> lives,
        VolumeName volume,
        GatewayCall call,
        CancellationToken cancellation
    )
    {
        bool nobody = lives.Count > 0;
        foreach (string address in lives.Select(life => life.Address).Distinct(StringComparer.Ordinal))
        {
            nobody &= address.Length > 0 && !await call(address, volume, cancellation);
        }

        return nobody;
    }

    private Seen Note(string gateway, ulong instance, ulong renewals)
    {
        if (!_seen.TryGetValue((gateway, instance), out Seen? seen))
        {
            _seen.Add((gateway, instance), seen = new Seen { Renewals = renewals, Since = time.GetTimestamp() });
        }

        if (seen.Renewals != renewals)
        {
            (seen.Renewals, seen.Since, seen.Answers, seen.HasMoved) = (renewals, time.GetTimestamp(), 0, true);
        }
        else if (WriteOutage.Affects(client, pool, GatewayLife.ObjectOf(gateway)))
        {
            // Its signs of life wait for the PG. Counting that as silence would take a volume from a running guest.
            (seen.Since, seen.Answers) = (time.GetTimestamp(), 0);
        }

        seen.Answers++;
        return seen;
    }

    private sealed class Seen
    {
        public ulong Renewals { get; set; }

        public long Since { get; set; }

        public int Answers { get; set; }

        public bool HasMoved { get; set; }
    }
}
