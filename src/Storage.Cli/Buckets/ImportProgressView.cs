using System.Diagnostics;
using Storage.Cli.Commands;
using Storage.S3.Import;

namespace Storage.Cli.Buckets;

/// <summary>Shows how far <c>s3 import</c> is with the bucket that it works on.</summary>
internal sealed class ImportProgressView : IDisposable
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private Progress? _copying;
    private long _lastLine = Stopwatch.GetTimestamp();

    /// <summary>May be called from any thread.</summary>
    public void Show(string bucket, ImportProgress now)
    {
        lock (_lock)
        {
            if (!now.IsListed || now.IsComparing)
            {
                // The total of a listing is not known before its end.
                if (Stopwatch.GetElapsedTime(_lastLine) >= s_interval)
                {
                    Say(bucket, $"{now.Objects} objects {(now.IsComparing ? "compared" : "listed")} so far");
                }

                return;
            }

            if (_copying is null)
            {
                _copying = new Progress("importing " + bucket);
                Say(
                    bucket,
                    now.HasGaps
                        ? $"some of the {now.Objects} objects could not be listed, so clients would miss them here. "
                            + "The data of the others follows."
                        : $"{now.Objects} objects are listed. Clients can use the bucket here from now on; their data "
                            + "follows."
                );
            }

            _copying.Report(now.Objects > 0 ? Math.Min(1, (double)now.ObjectsHere / now.Objects) : 0);
        }
    }

    /// <summary>Clears the line of a bucket that has ended.</summary>
    public void EndBucket()
    {
        lock (_lock)
        {
            _copying?.Dispose();
            _copying = null;
            _lastLine = Stopwatch.GetTimestamp();
        }
    }

    public void Dispose() => EndBucket();

    private void Say(string bucket, string text)
    {
        Console.Error.WriteLine($"{bucket}: {text}");
        _lastLine = Stopwatch.GetTimestamp();
    }
}
