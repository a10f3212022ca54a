namespace Storage.S3Client.Transfer;

/// <summary>Counts the attempts of one request, and pauses between them.</summary>
internal sealed class Attempts(RetryPolicy policy, TimeProvider time, Action<StoreException> retrying)
{
    private static readonly TimeSpan s_longestRetryAfter = TimeSpan.FromMinutes(1);
    private long _began = time.GetTimestamp();
    private int _number = 1;
    private int _unexplained;

    /// <summary>How long this attempt may go without progress.</summary>
    internal TimeSpan Silence => policy.Silence * Math.Min(_number, 4);

    /// <summary>Forgets the failures so far, because the transfer has moved on.</summary>
    internal void Reset() => (_number, _began) = (1, time.GetTimestamp());

    /// <summary>Waits until the next attempt is due.</summary>
    /// <exception cref="StoreException">There is to be no further attempt.</exception>
    internal async ValueTask PauseAsync(StoreException failure, CancellationToken cancellation)
    {
        // A long upload that breaks near its end still deserves a second attempt.
        bool isLate = _number > 1 && time.GetElapsedTime(_began) >= policy.GiveUpAfter;
        bool mayPass = failure.IsTransient || (failure.IsUnexplained && _unexplained++ == 0);
        if (!mayPass || _number >= policy.Attempts || isLate)
        {
            throw failure;
        }

        // The random part keeps parallel requests from returning all at once.
        TimeSpan pause =
            policy.FirstPause * Math.Min(Math.Pow(2, _number - 1), 40) * (1 - (Random.Shared.NextDouble() / 4));
        TimeSpan asked = failure.RetryAfter < s_longestRetryAfter ? failure.RetryAfter : s_longestRetryAfter;
        if (_number > 1)
        {
            retrying(failure);
        }

        _number++;
        await Task.Delay(asked > pause ? asked : pause, time, cancellation);
    }
}
