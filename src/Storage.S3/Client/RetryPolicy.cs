namespace Storage.S3Client;

/// <summary>How long a client waits for a store, and how often it repeats a request.</summary>
/// <param name="Attempts">The most attempts of one request.</param>
/// <param name="Silence">How long the first attempt may go without a byte being sent or received. The second attempt
/// may take twice as long, and so on up to four times, so that a slow store succeeds in the end.</param>
/// <param name="GiveUpAfter">No further attempt is made once a request has been failing for this long.</param>
public sealed record RetryPolicy(int Attempts, TimeSpan Silence, TimeSpan GiveUpAfter)
{
    /// <summary>For gateways, where a client or other work waits, and which try again later by themselves.</summary>
    public static RetryPolicy Brief { get; } = new(4, TimeSpan.FromSeconds(15), TimeSpan.FromSeconds(30));

    /// <summary>For commands, which should outlast a restart of the store.</summary>
    public static RetryPolicy Patient { get; } = new(16, TimeSpan.FromSeconds(20), TimeSpan.FromMinutes(3));

    /// <summary>The pause after the first failure. It doubles each time, up to 40 times this.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromMilliseconds(500);
}
