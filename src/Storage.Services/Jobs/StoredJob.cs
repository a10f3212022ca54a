using System.Globalization;
using Google.Protobuf;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>A job's record as it was read. A change compares these bytes, so it fails if anybody else came first.
/// </summary>
internal sealed class StoredJob(long pool, JobRecord record, byte[] bytes)
{
    private const int IdDigits = 18;

    public StoredJob(long pool, JobRecord record)
        : this(pool, record, record.ToByteArray()) { }

    public long Pool => pool;

    /// <summary>The record, which nobody changes; see <see cref="With"/>.</summary>
    public JobRecord Record => record;

    public byte[] Bytes => bytes;

    public Job Job => record.Job;

    public string Id => record.Job.Id;

    /// <summary>The namespace; empty for none.</summary>
    public string Tenant => record.Job.Namespace;

    public bool HasRunner => record.Job.Runner.Length > 0;

    /// <summary>Makes an id: the pool, a hyphen, the time and a random number. So a pool's ids sort by age.</summary>
    public static string NewId(long pool, DateTimeOffset now, Random random) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{pool}-{now.ToUnixTimeMilliseconds():x11}{random.Next(1 << 28):x7}"
        );

    /// <summary>The pool that an id names; null if the text is no id.</summary>
    public static long? PoolOf(string id) =>
        id.Split('-', 2) is [string number, { Length: IdDigits } digits]
        && digits.All(char.IsAsciiHexDigitLower)
        && number.Length < IdDigits
        && long.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out long pool)
            ? pool
            : null;

    /// <summary>Reads a record. A damaged one becomes a job that has failed, so it stops nothing else.</summary>
    public static StoredJob Decode(long pool, string id, byte[] bytes)
    {
        string damage = "it belongs to another job";
        try
        {
            if (JobRecord.Parser.ParseFrom(bytes) is { Job: { } job } record && job.Id == id)
            {
                return new StoredJob(pool, record, bytes);
            }
        }
        catch (InvalidProtocolBufferException e)
        {
            damage = e.Message;
        }

        var failed = new Job
        {
            Id = id,
            State = JobStates.Failed,
            Done = true,
            Error = JobStates.ErrorOf(ErrorCode.Damaged, $"the record of job {id} is damaged: {damage}"),
        };
        return new StoredJob(pool, new JobRecord { Job = failed }, bytes);
    }

    /// <summary>A changed copy, whose <see cref="Job.State"/> follows from the rest.</summary>
    public StoredJob With(Action<JobRecord> change)
    {
        JobRecord next = record.Clone();
        change(next);
        Job job = next.Job;
        job.State = job switch
        {
            { Done: true, Error: null } => JobStates.Succeeded,
            { Done: true } when JobStates.CodeOf(job.Error) == ErrorCode.Cancelled => JobStates.Cancelled,
            { Done: true } => JobStates.Failed,
            _ when next.IsCancelled => JobStates.Cancelling,
            { Runner: "" } => JobStates.Waiting,
            _ => JobStates.Running,
        };
        return new StoredJob(pool, next);
    }
}
