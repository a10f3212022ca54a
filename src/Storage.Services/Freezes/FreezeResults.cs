using Storage.Block;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>What a request asks about the guests of its volumes.</summary>
internal enum FreezeWish
{
    None,

    /// <summary>The work goes on without a freeze that has failed.</summary>
    Try,

    Require,
}

/// <summary>The values of <see cref="FreezeResult.State"/>, and the words for them.</summary>
public static class FreezeResults
{
    /// <summary>The guest's file systems were frozen during the whole taking.</summary>
    public const string Frozen = "frozen";

    /// <summary>No guest ran, and no client had the volume open.</summary>
    public const string Stopped = "stopped";

    /// <summary>The volume is a share, which has no guest.</summary>
    public const string Share = "share";

    /// <summary>The snapshot is only crash-consistent.</summary>
    public const string Failed = "failed";

    private const int LongestText = 400;

    /// <summary>Answers in a table's cell whether a snapshot or backup was frozen.</summary>
    /// <param name="result">Null if no freeze was asked for.</param>
    public static string InWords(FreezeResult? result) =>
        result?.State switch
        {
            Frozen => "yes",
            Stopped => "no: the guest was stopped",
            Share => "no: a share needs no freeze",
            Failed => $"no: {result.Reason}",
            _ => "no",
        };

    internal static FreezeWish WishOf(bool freeze, bool require) =>
        require ? FreezeWish.Require
        : freeze ? FreezeWish.Try
        : FreezeWish.None;

    /// <summary>Makes a result that is safe to show. Guests, tenants and buckets have a say in these texts.</summary>
    internal static FreezeResult Of(string? state, string? guest = null, string? reason = null)
    {
        var result = new FreezeResult { State = Printable(state ?? Failed) };
        if (guest is { Length: > 0 })
        {
            result.Guest = Printable(guest);
        }

        if (reason is { Length: > 0 })
        {
            result.Reason = Printable(reason);
        }

        return result;
    }

    /// <summary>The sentence for a volume whose freeze has failed.</summary>
    internal static string Explain(VolumeName volume, FreezeResult result) =>
        $"{volume} was not frozen: {result.Reason}";

    internal static string Printable(string text) =>
        string.Concat(
            text.EnumerateRunes().Take(LongestText).Select(rune => System.Text.Rune.IsControl(rune) ? " " : $"{rune}")
        );
}
