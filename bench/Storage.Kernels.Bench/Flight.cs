using BenchmarkDotNet.Attributes;
using Storage.Hosting.Flight;

namespace Storage.Kernels.Bench;

/// <summary>What a flight record costs the thread that makes it, while the writer takes records to a file.</summary>
[MemoryDiagnoser]
public class Flight
{
    private readonly FlightRecorder _recorder = new();
    private DirectoryInfo _folder = null!;

    /// <summary>Starts the writer.</summary>
    [GlobalSetup]
    public void Setup()
    {
        _folder = Directory.CreateTempSubdirectory("flight-");
        _recorder.Start(_folder.FullName, Console.Error.WriteLine);
    }

    /// <summary>Removes the file.</summary>
    [GlobalCleanup]
    public void Cleanup()
    {
        _recorder.Close();
        _folder.Delete(recursive: true);
    }

    /// <summary>One record.</summary>
    [Benchmark]
    public void Record() => _recorder.Record(FlightKind.Load, 1, 2, 3, 4, 5);
}
