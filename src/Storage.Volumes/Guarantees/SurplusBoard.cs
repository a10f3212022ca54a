using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Where gateways tell each other the <see cref="SurplusRate"/> that their volumes need. Omap of the pool's object
/// <c>volume_surplus</c>: gateway → version u8, a number that differs each time u64, rate i64. An entry that stands
/// still is a dead gateway's, and counts for nothing. Loop only.
/// </summary>
internal sealed class SurplusBoard(VolumeGateway gateway, long pool)
{
    private const string ObjectName = "volume_surplus";
    private const byte FormatVersion = 1;
    private static readonly TimeSpan s_lifetime = TimeSpan.FromSeconds(2);

    private Dictionary<string, (ulong Number, long Changed, double Rate)> _others = [];
    private ulong _number = gateway.Instance;

    // The loops of one gateway tell each other in the same way as gateways do.
    private string Key => gateway.LoopNumber == 0 ? gateway.Name : $"{gateway.Name}, loop {gateway.LoopNumber}";

    /// <summary>Whether this gateway has an entry.</summary>
    public bool HasOwn { get; private set; }

    /// <summary>The lowest rate that another gateway asks for; infinite if none does.</summary>
    public double OfOthers =>
        _others
            .Values.Where(entry => gateway.Time.GetElapsedTime(entry.Changed) < s_lifetime)
            .Select(entry => entry.Rate)
            .DefaultIfEmpty(double.PositiveInfinity)
            .Min();

    /// <summary>Tells this gateway's rate, and reads those of others.</summary>
    /// <param name="own">Operations a second; infinite for none.</param>
    /// <exception cref="ObjectOperationException">The cluster refuses.</exception>
    public async Task ExchangeAsync(double own)
    {
        if (HasOwn || double.IsFinite(own))
        {
            HasOwn = double.IsFinite(own);
            ObjectOperation tell = new ObjectOperation().Add(
                HasOwn ? OperationCode.SetOmap : OperationCode.RemoveOmap,
                key: Encoding.UTF8.GetBytes(Key),
                value: HasOwn ? Encode(own) : []
            );
            using OperationResult result = await gateway.Client.ExecuteAsync(
                pool,
                ObjectName,
                tell,
                new OperationContext(EvenIfFull: true)
            );
            result.ThrowIfFailed("ask other gateways to give way");
        }

        _others = (await gateway.Client.ReadOmapAsync(pool, ObjectName, "read what other gateways ask for", default))
            .Where(entry => entry.Key != Key)
            .ToDictionary(entry => entry.Key, entry => Decode(entry.Key, entry.Value), StringComparer.Ordinal);
    }

    private byte[] Encode(double rate)
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(++_number);
        writer.WriteInt64((long)rate);
        return writer.ToArray();
    }

    private (ulong Number, long Changed, double Rate) Decode(string other, byte[] value)
    {
        var reader = new WireReader(value);
        reader.ReadVersion(FormatVersion, $"the rate of gateway {other}");
        ulong number = reader.ReadUInt64();
        double rate = Math.Max(SurplusRate.Least, reader.ReadInt64());
        long now = gateway.Time.GetTimestamp();
        return !_others.TryGetValue(other, out (ulong Number, long, double) known)
                ? (number, now, double.PositiveInfinity)
            : known.Number == number ? known
            : (number, now, rate);
    }
}
