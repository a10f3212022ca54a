using System.Security.Cryptography;
using System.Text.Json;
using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Luks;
using Storage.Mirror;
using Storage.Reactor;

namespace Storage.Services;

/// <summary>Has a block gateway try its passphrases on the encrypted copies of mirrors, since nobody else can know
/// them. It notes each <see cref="KeyUse"/> beside the mirrors' records, as <c>keys/GATEWAY/VOLUME</c>. It goes on
/// with a promoted copy until the passphrase opens it.</summary>
/// <param name="context">The gateway.</param>
/// <param name="user">The name or the number of the user that it runs as.</param>
/// <param name="warn">Takes a line about something that has failed and will be tried again.</param>
public sealed class FailoverKeys(ServiceContext context, string user, Action<string> warn)
{
    private const string Keys = "keys/";

    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_pausePerVolume = TimeSpan.FromMilliseconds(100);

    // Deriving a key takes seconds, so the same passphrase is tried on the same header again only after so long.
    private static readonly TimeSpan s_validFor = TimeSpan.FromDays(1);

    private readonly ChoreRunner _chores = new(context.Time, (line, _) => warn(line));
    private readonly Dictionary<string, (byte[] Hash, bool Opens, long At)> _tried = [];
    private int _volumes;

    /// <summary>Ends with the cancellation.</summary>
    /// <param name="gateway">Gives the gateway's name in the map.</param>
    /// <param name="cancellation">Ends it.</param>
    public Task RunAsync(Func<string> gateway, CancellationToken cancellation) =>
        _chores.RepeatAsync(
            "the check of the passphrases of mirrors' copies",
            () => s_pause + (s_pausePerVolume * Math.Min(_volumes, 30_000)),
            () => CheckAsync(gateway(), cancellation),
            cancellation
        );

    /// <summary>Reads all findings.</summary>
    /// <returns>A function that gives, for a volume, the running gateways that are not known to open it.</returns>
    internal static async Task<Func<string, KeyUse[]>> ReadLacksAsync(MirrorSite site, CancellationToken cancellation)
    {
        SortedDictionary<string, byte[]> found = await new MirrorTable<byte[]>(site.Client, site.Pool, Keys).ListAsync(
            cancellation
        );
        ClusterMap map = site.Client.Map!;

        // A gateway with the identity of a client cannot tell.
        string[] gateways =
        [
            .. from gateway in GatewayRecord.AllOf(map)
            where gateway is { Kind: "nbd", State: Cluster.GatewayState.Up }
            where map.Security.Entities.GetValueOrDefault(gateway.Owner)?.Rights.IsOperator != false
            select gateway.Name,
        ];
        return volume =>
            [
                .. gateways
                    .Select(gateway =>
                        found.TryGetValue($"{gateway}/{volume}", out byte[]? packed)
                            ? JsonSerializer.Deserialize(packed, FailoverJson.Default.KeyUse)!
                            : new KeyUse(gateway, PassphraseState.Unchecked, null, "")
                    )
                    .Where(key => key.State != PassphraseState.Opens),
            ];
    }

    /// <summary>Renews this gateway's findings, and removes those of gateways that the map no longer has.</summary>
    internal async Task CheckAsync(string gateway, CancellationToken cancellation)
    {
        if (
            context.Client.Map is not { Level: >= FormatLevel.PreparedCopies } map
            || MirrorSite.PoolIn(map) is not { } pool
            || !context.Store.Targets.IsReachable
        )
        {
            return;
        }

        var table = new MirrorTable<byte[]>(context.Client, pool, Keys);
        SortedDictionary<string, byte[]> stored = await table.ListAsync(cancellation);

        // A promoted site keeps its peer's last moment until that peer follows it.
        (string Volume, string? Moment, bool EndsWhenOpen)[] volumes =
        [
            .. from mirror in (await MirrorSite.MirrorsOf(context.Client, pool).ListAsync(cancellation)).Values
            let isCopy = mirror.Role != MirrorRole.Primary
            let isDue = isCopy || mirror.Moments.Any(one => one.Site == mirror.Plan.Peer)
            from part in mirror.Newest?.Parts ?? []
            where part.DataOffset > 0 && (isDue || stored.ContainsKey($"{gateway}/{part.Volume}"))
            select (part.Volume, isCopy ? mirror.Newest!.Name : null, !isDue),
        ];
        _volumes = volumes.Length;
        foreach ((string volume, string? moment, bool endsWhenOpen) in volumes)
        {
            string key = $"{gateway}/{volume}";
            stored.Remove(key, out byte[]? before);
            await _chores.TryAsync($"the check of the passphrase of {volume}", cancellation, async () =>
            {
                var name = VolumeName.Parse(volume);
                PassphraseState state = await TryAsync(name, moment, cancellation);
                if (state == PassphraseState.Opens && endsWhenOpen)
                {
                    await table.PutAsync(key, null, cancellation);
                    _tried.Remove(volume);
                }
                else if (state != PassphraseState.Unchecked)
                {
                    var finding = new KeyUse(gateway, state, context.Keys?.FileOf(name), user);
                    byte[] packed = JsonSerializer.SerializeToUtf8Bytes(finding, FailoverJson.Default.KeyUse);
                    if (!packed.AsSpan().SequenceEqual(before))
                    {
                        await table.PutAsync(key, packed, cancellation);
                    }
                }
            });
        }

        foreach (string key in stored.Keys)
        {
            if (
                key.Split('/', 2) is [var owner, var gone]
                && (owner == gateway || GatewayRecord.Find(map, owner) is null)
            )
            {
                await table.PutAsync(key, null, cancellation);
                _tried.Remove(gone);
            }
        }
    }

    private async Task<PassphraseState> TryAsync(VolumeName volume, string? moment, CancellationToken cancellation)
    {
        if (await FindAsync(volume, cancellation) is not { } passphrase)
        {
            return PassphraseState.Missing;
        }

        try
        {
            VolumeName source = volume with { Snapshot = moment };
            byte[] header = await HashHeaderAsync(source, cancellation);
            byte[] hash = [.. header, .. SHA256.HashData(passphrase)];
            if (
                !_tried.TryGetValue(volume.ToString(), out (byte[] Hash, bool Opens, long At) tried)
                || !tried.Hash.AsSpan().SequenceEqual(hash)
                || context.Time.GetElapsedTime(tried.At) > s_validFor
            )
            {
                bool opens = await new VolumeKeyService(context).OpensAsync(
                    moment is null ? volume.ToString() : $"{volume}@{moment}",
                    UnsafeByteOperations.UnsafeWrap(passphrase),
                    Caller.Self,
                    cancellation
                );
                _tried[volume.ToString()] = tried = (hash, opens, context.Time.GetTimestamp());
            }

            return tried.Opens ? PassphraseState.Opens : PassphraseState.Wrong;
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return PassphraseState.Unchecked; // a newer moment has replaced this one, and the next round takes that
        }
        finally
        {
            CryptographicOperations.ZeroMemory(passphrase);
        }
    }

    // A LUKS header begins with a checksum that covers the descriptions of all slots, so its first bytes are enough.
    private async Task<byte[]> HashHeaderAsync(VolumeName name, CancellationToken cancellation)
    {
        Volume volume = await context.Store.OpenAsync(name, null, cancellation);
        var start = new byte[2 * LuksHeader.CopyLength];

        // A failed read changes the hash too. The trial that follows uses the saved slots, or reports the failure.
        _ = await volume.ReadAsync(0, start, cancellation);
        return SHA256.HashData(start);
    }

    private async Task<byte[]?> FindAsync(VolumeName volume, CancellationToken cancellation)
    {
        try
        {
            return context.Keys is { } keys ? await keys.FindAsync(volume, cancellation) : null;
        }
        catch (VolumeException)
        {
            return null; // that is the finding
        }
    }
}
