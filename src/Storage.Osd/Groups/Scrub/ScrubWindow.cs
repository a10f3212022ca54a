namespace Storage.Osd;

/// <summary>The hours and the days of the week in which scheduled scrubs may begin. Each range leaves out its end, may
/// wrap around, and is unlimited if its ends are equal. A moment has to lie in both ranges.</summary>
/// <param name="BeginHour">0 to 23.</param>
/// <param name="EndHour">0 to 23.</param>
/// <param name="BeginDay">0 for Sunday, to 6.</param>
/// <param name="EndDay">0 for Sunday, to 6.</param>
public readonly record struct ScrubWindow(int BeginHour, int EndHour, int BeginDay, int EndDay)
{
    /// <summary>Whether a moment lies in the window, by the hour and the day of its own time zone.</summary>
    public bool Contains(DateTimeOffset moment) =>
        IsBetween(BeginHour, moment.Hour, EndHour) && IsBetween(BeginDay, (int)moment.DayOfWeek, EndDay);

    private static bool IsBetween(int begin, int value, int end) =>
        begin < end ? value >= begin && value < end : value >= begin || value < end;
}
