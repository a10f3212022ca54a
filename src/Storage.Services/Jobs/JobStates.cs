using System.Text.Json;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>The values of <see cref="Job.State"/>, and the errors of jobs.</summary>
public static class JobStates
{
    /// <summary>No runner has the job.</summary>
    public const string Waiting = "waiting";

    /// <summary>A runner has the job; it may have died.</summary>
    public const string Running = "running";

    /// <summary>The job is to stop and to remove what it leaves.</summary>
    public const string Cancelling = "cancelling";

    /// <summary>The work is done.</summary>
    public const string Succeeded = "succeeded";

    /// <summary>The job has ended with an error.</summary>
    public const string Failed = "failed";

    /// <summary>The job was stopped.</summary>
    public const string Cancelled = "cancelled";

    private const int LongestMessage = 1000;

    /// <summary>Returns a job that has succeeded.</summary>
    /// <exception cref="ServiceException">It has failed or was cancelled; the exception has its error.</exception>
    public static Job ThrowUnlessSucceeded(this Job job) =>
        job.State == Succeeded ? job : throw new ServiceException(CodeOf(job.Error), job.Error.Message);

    /// <summary>Says what an unfinished job is trying to get past; null if nothing is in its way, or it has ended.
    /// </summary>
    public static string? ObstacleOf(Job job) =>
        job is { Done: false, Error: { } error } ? $"it keeps trying: {error.Message}" : null;

    internal static JobError ErrorOf(Exception failure) =>
        ErrorOf(ServiceException.CodeOf(failure), Failures.Describe(failure) ?? failure.Message);

    internal static JobError ErrorOf(ErrorCode code, string message) =>
        new() { Code = TextOf(code), Message = Shorten(message) };

    internal static ErrorCode CodeOf(JobError error) =>
        Enum.GetValues<ErrorCode>().FirstOrDefault(code => TextOf(code) == error.Code, ErrorCode.Internal);

    internal static string Shorten(string text) =>
        text.Length <= LongestMessage ? text : text[..(LongestMessage - 3)] + "...";

    private static string TextOf(ErrorCode code) => JsonNamingPolicy.SnakeCaseUpper.ConvertName(code.ToString());
}
