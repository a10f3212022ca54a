using System.Collections.Concurrent;
using System.Xml.Linq;
using Storage.S3.Protocol;
using Storage.S3.Remote;

namespace Storage.S3.Replication;

/// <summary>Checks that a bucket of another store keeps versions. Without them, each copy would replace the one before,
/// and a delete marker would remove the copy for good. Safe for use from any thread.</summary>
internal sealed class RemoteVersioning(TimeProvider time)
{
    private const int MostRemembered = 10_000;
    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<StoreAddress, (bool IsOff, long Since)> _answers = new();

    /// <summary>Refuses to send to a bucket that keeps no versions. An answer is remembered for 10 seconds.</summary>
    /// <exception cref="S3Exception">It keeps none, or does not exist.</exception>
    /// <exception cref="IOException">The store does not answer.</exception>
    internal async ValueTask ExpectAsync(StoreAddress bucket, CancellationToken cancellation)
    {
        if (
            !_answers.TryGetValue(bucket, out (bool IsOff, long Since) answer)
            || time.GetElapsedTime(answer.Since) > s_life
        )
        {
            if (_answers.Count >= MostRemembered)
            {
                _answers.Clear();
            }

            _answers[bucket] = answer = (await IsOffAsync(bucket, cancellation), time.GetTimestamp());
        }

        if (answer.IsOff)
        {
            throw Refusal(bucket);
        }
    }

    /// <summary>The same for a rule that is being set. A store that is away keeps nobody from setting one, because it
    /// is asked again before anything is sent.</summary>
    /// <exception cref="S3Exception">The bucket keeps no versions.</exception>
    internal async ValueTask ExpectForRuleAsync(StoreAddress bucket, CancellationToken cancellation)
    {
        using var timeout = new CancellationTokenSource(s_patience, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellation);
        bool isOff;
        try
        {
            isOff = await IsOffAsync(bucket, both.Token);
        }
        catch (Exception error)
            when (error is IOException or S3Exception or OperationCanceledException
                && !cancellation.IsCancellationRequested
            )
        {
            return;
        }

        if (isOff)
        {
            throw Refusal(bucket);
        }
    }

    private static S3Exception Refusal(StoreAddress bucket) =>
        new(
            S3Error.InvalidRequest,
            $"Destination bucket must have versioning enabled. Turn it on for {bucket.Bucket} in the other store."
        );

    private async ValueTask<bool> IsOffAsync(StoreAddress bucket, CancellationToken cancellation)
    {
        try
        {
            XElement? setting = await new RemoteBucket(bucket, time).GetAsync("", [("versioning", "")], cancellation);
            return setting?.Elements().Any(one => one is { Name.LocalName: "Status", Value: "Enabled" }) != true;
        }
        catch (S3Exception error) when (error.Error.Status is 403 or 405 or 501)
        {
            // Keys that may only write objects cannot ask, and a store without versions does not know the question.
            return error.Error.Status != 403;
        }
    }
}
