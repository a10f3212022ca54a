using System.Globalization;

namespace Storage.Cluster;

/// <summary>How far a block gateway has followed the shares' records. It travels as
/// <see cref="GatewayPortals.SharePorts"/>, in the form <c>CHANGE[,PORT]…</c>.</summary>
/// <param name="Change">The <see cref="SharePortHistory.LastChangeIn"/> of the map that it acts on.</param>
/// <param name="Closed">The ports of that map that it cannot have. Only the first <see cref="MostClosed"/> travel.
/// </param>
public sealed record ShareListening(uint Change, IReadOnlyList<int> Closed)
{
    /// <summary>The port at which clients of NFS 3 ask for the other ports.</summary>
    public const int PortmapperPort = 111;

    /// <summary>So many ports fit into one text of a gateway's record.</summary>
    public const int MostClosed = 30;

    /// <summary>Reads what a gateway has reported. One that has reported nothing has followed no change.</summary>
    public static ShareListening Of(GatewayRecord gateway)
    {
        uint[] numbers =
        [
            .. (gateway.Portals?.SharePorts ?? "")
                .Split(',')
                .Select(text => uint.TryParse(text, CultureInfo.InvariantCulture, out uint number) ? number : 0),
        ];
        return new(numbers[0], [.. numbers.Skip(1).Select(port => (int)port)]);
    }

    /// <summary>Writes the text. It is empty if there is nothing to tell.</summary>
    public string Encode() =>
        Change == 0 && Closed.Count == 0
            ? ""
            : string.Join(',', Closed.Take(MostClosed).Select(port => (uint)port).Prepend(Change));
}
