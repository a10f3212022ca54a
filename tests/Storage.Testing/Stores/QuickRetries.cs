using Storage.S3Client;

namespace Storage.Tests.Kit.Stores;

/// <summary>Retry policies whose pauses cost a test no time.</summary>
internal static class QuickRetries
{
    /// <summary>For stores that answer: three attempts, and no time limit that a busy machine could reach.</summary>
    internal static readonly RetryPolicy Few = new(3, TimeSpan.FromHours(1), TimeSpan.FromHours(1))
    {
        FirstPause = TimeSpan.FromMilliseconds(1),
    };

    /// <summary>For stores that stall. A busy machine may look stalled too, so there are many attempts.</summary>
    internal static readonly RetryPolicy Many = Few with { Attempts = 100, Silence = TimeSpan.FromMilliseconds(200) };
}
