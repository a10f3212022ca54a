namespace Storage.Simulation.Processes;

/// <summary>How a simulated monitor's disk behaves at present.</summary>
/// <param name="Delay">What each call takes longer than usual.</param>
/// <param name="Hangs">No call ends.</param>
/// <param name="IsFull">Writes find no room.</param>
internal readonly record struct MonitorDiskState(TimeSpan Delay = default, bool Hangs = false, bool IsFull = false);
