namespace Storage.Messaging;

/// <summary>What the map has against an identity.</summary>
public enum IdentityFault
{
    /// <summary>Nothing. The refusal has another cause, such as a certificate's dates.</summary>
    None,

    /// <summary>The map does not have it, or has it with another key.</summary>
    NotHeld,

    /// <summary>A map that is newer than its certificate does not have it at all.</summary>
    Withdrawn,

    /// <summary>It acts as a monitor without that right.</summary>
    NoMonitor,
}

/// <summary>The wire form of an <see cref="IdentityFault"/>. A refusal carries only a sentence, which all releases show
/// to people, so these sentences are a format and must stay as they are.</summary>
public static class IdentityRefusal
{
    private static readonly (IdentityFault Fault, string Before, string After)[] s_forms =
    [
        (IdentityFault.NotHeld, "the identity ", " was withdrawn, or has another key now"),
        (IdentityFault.Withdrawn, "the identity ", " was withdrawn"),
        (IdentityFault.NoMonitor, "", " may not run a monitor"),
    ];

    /// <summary>The sentence that refuses an identity.</summary>
    /// <param name="fault">Not <see cref="IdentityFault.None"/>.</param>
    /// <param name="name">The identity's name.</param>
    public static string Encode(IdentityFault fault, string name)
    {
        (_, string before, string after) = s_forms.First(form => form.Fault == fault);
        return before + name + after;
    }

    /// <summary>What a refusal's sentence holds against the identity.</summary>
    public static IdentityFault Decode(string text) =>
        Array
            .Find(s_forms, form =>
                text.StartsWith(form.Before, StringComparison.Ordinal)
                && text.EndsWith(form.After, StringComparison.Ordinal)
            )
            .Fault;
}
