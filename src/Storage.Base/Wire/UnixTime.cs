namespace Storage.Wire;

/// <summary>Times as records store them: milliseconds since 1970 UTC.</summary>
public static class UnixTime
{
    // The first day of the year 9999: every time zone can show it.
    private const long Latest = 253_370_764_800_000;

    /// <summary>Whether a stored number is a time that can be shown.</summary>
    public static bool IsValid(long milliseconds) => milliseconds is >= 0 and <= Latest;
}
