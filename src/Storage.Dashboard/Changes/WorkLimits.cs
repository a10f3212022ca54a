using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>Kinds of work that have their own limits. Work that waits for a PG must not keep an operator from
/// bringing that PG's OSD back.</summary>
internal enum WorkKind
{
    /// <summary>Requests to the monitors, and single faults.</summary>
    Admin,

    /// <summary>Operations on volumes, buckets and S3 users.</summary>
    Data,

    /// <summary>Uploads and downloads of objects and images, which hold buffers.</summary>
    Transfer,

    /// <summary>Rehearsals, which place every PG of the cluster anew.</summary>
    Rehearsal,

    /// <summary>Simulations and fault scenarios, which take a core each.</summary>
    Experiment,
}

/// <summary>Limits the work that users start in a monitor's process. Safe for concurrent use.</summary>
internal sealed class WorkLimits
{
    private readonly int[] _running = new int[Enum.GetValues<WorkKind>().Length];

    /// <summary>Counts one piece of work until the result is disposed of.</summary>
    /// <exception cref="OperatorException">The limit of its kind is reached.</exception>
    public IDisposable Enter(WorkKind kind)
    {
        (int most, string refusal) = kind switch
        {
            WorkKind.Admin => (8, "8 commands are running; wait for one of them."),
            WorkKind.Data => (8, "8 commands on volumes and buckets are running; wait for one of them."),
            WorkKind.Transfer => (4, "4 uploads or downloads are running; wait for one, or use another monitor."),
            WorkKind.Rehearsal => (2, "2 rehearsals are running; wait for one, or use another monitor."),
            _ => (1, "a simulation or a scenario is running; wait for its end."),
        };
        lock (_running)
        {
            _running[(int)kind] += _running[(int)kind] < most ? 1 : throw new OperatorException(refusal);
        }

        return new Slot(_running, kind);
    }

    private sealed class Slot(int[] running, WorkKind kind) : IDisposable
    {
        public void Dispose()
        {
            lock (running)
            {
                running[(int)kind]--;
            }
        }
    }
}
