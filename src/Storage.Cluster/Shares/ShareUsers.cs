using System.Globalization;

namespace Storage.Cluster;

/// <summary>Who the users of an admitted machine are in a share. The options of exports(5) and rpc.mountd(8) that mean
/// the same stand in brackets.</summary>
/// <param name="SquashesAll">Each of them is the anonymous user, without further groups (all_squash).</param>
/// <param name="AnonymousUser">The id of that user, whom a squashed root becomes too (anonuid).</param>
/// <param name="AnonymousGroup">The id of that user's group (anongid).</param>
/// <param name="LooksUpGroups">A user's further groups are those that the gateway's name service knows, in place of
/// the 16 that a call can name (--manage-gids).</param>
public sealed record ShareUsers(bool SquashesAll, uint AnonymousUser, uint AnonymousGroup, bool LooksUpGroups)
{
    /// <summary>The id of the user and the group <c>nobody</c>.</summary>
    public const uint Nobody = 65534;

    /// <summary>The highest id. The next one means "no change" to chown(2).</summary>
    public const uint HighestId = uint.MaxValue - 1;

    /// <summary>Users are who their machine says. Anything else needs <see cref="FormatLevel.ShareUsers"/>.</summary>
    public static ShareUsers Usual { get; } = new(false, Nobody, Nobody, false);

    /// <summary>Reads the fields that <see cref="Encode"/> wrote; null for anything else.</summary>
    internal static ShareUsers? Decode(string[] fields) =>
        fields switch
        {
            [] => Usual,
            [("all" or "each") and var who, var user, var group, ("looked-up" or "told") and var groups]
                when IdOf(user) is { } userId && IdOf(group) is { } groupId => new(
                who == "all",
                userId,
                groupId,
                groups == "looked-up"
            ),
            _ => null,
        };

    /// <summary>The fields that follow in a rule, each behind a comma.</summary>
    internal string Encode() =>
        this == Usual
            ? ""
            : string.Create(
                CultureInfo.InvariantCulture,
                $",{(SquashesAll ? "all" : "each")},{AnonymousUser},{AnonymousGroup},"
            ) + (LooksUpGroups ? "looked-up" : "told");

    private static uint? IdOf(string text) =>
        uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out uint id) && id <= HighestId
            ? id
            : null;
}
