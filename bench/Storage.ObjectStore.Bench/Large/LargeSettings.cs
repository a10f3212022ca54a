using System.Globalization;

namespace Storage.ObjectStore.Bench;

/// <summary>The arguments of a step of the benchmark of large stores.</summary>
internal sealed record LargeSettings
{
    public const string Usage = """
        Measures a store of many TiB on a disk that is made up. The journal, the metadata and RocksDB are real.

          store-bench fill    --dir FOLDER (--stored 410GiB | --objects 1000000) [--object-size 4MiB] [--disk BYTES]
          store-bench share   --dir FOLDER [--snapshots 10] [--changed-percent 100]
          store-bench measure --dir FOLDER [--seconds 10] [--warm-up 10] [--depth 32] [--cold]
          store-bench restart --dir FOLDER [--seconds 10] [--depth 32] [--cold] [--kills 3]

        Every step takes --memory BYTES, the memory target (1GiB). FOLDER needs 1 GiB and room for the database.
        fill     makes the store. The disk is 85 % full unless --disk gives its size.
        share    takes snapshots. After each one it clones --changed-percent of the objects, in turn, and writes
                 4 KiB to each of them. Every clone has block maps of its own, so ten clones of each object take
                 ten times the time and the database of the fill. With 10 %, ten snapshots clone each object once.
        measure  runs 4 KiB random reads and writes over 2 GiB and over everything, and watches resident memory.
                 Reads fill the caches first: for --warm-up seconds, but over 2 GiB for 15 at most.
        restart  kills a process under such writes with SIGKILL, and times a new one until it has read and written.
        --cold   first takes the database out of the kernel's page cache. Without it, the database is first read
                 into that cache.
        --twice  sends all small writes through the journal, as osd_write_once=false does.
        """;

    public string Folder { get; init; } = string.Empty;

    public long StoredBytes { get; init; }

    public long Objects { get; init; }

    public int ObjectBytes { get; init; } = 4 << 20;

    public long DiskBytes { get; init; }

    public long MemoryBytes { get; init; } = 1L << 30;

    public int Snapshots { get; init; } = 10;

    public int ChangedPercent { get; init; } = 100;

    public TimeSpan Duration { get; init; } = TimeSpan.FromSeconds(10);

    public TimeSpan WarmUp { get; init; } = TimeSpan.FromSeconds(10);

    public int Depth { get; init; } = 32;

    public int Kills { get; init; } = 3;

    public bool WritesTwice { get; init; }

    public bool IsCold { get; init; }

    /// <exception cref="FormatException">An argument is unknown or out of its range.</exception>
    public static LargeSettings Parse(string[] args)
    {
        var settings = new LargeSettings();
        for (int i = 0; i < args.Length; i++)
        {
            string Next() => ++i < args.Length ? args[i] : throw new FormatException($"{args[i - 1]} needs a value");
            long Number(long least, long most) =>
                BenchSettings.ParseBytes(Next()) is long value && value >= least && value <= most
                    ? value
                    : throw new FormatException(
                        string.Create(CultureInfo.InvariantCulture, $"{args[i - 1]} takes {least} to {most}")
                    );

            settings = args[i] switch
            {
                "--dir" => settings with { Folder = Path.GetFullPath(Next()) },
                "--stored" => settings with { StoredBytes = Number(4 << 20, 1L << 48) },
                "--objects" => settings with { Objects = Number(1, int.MaxValue) },
                "--object-size" => settings with { ObjectBytes = (int)Number(4096, 4 << 20) / 4096 * 4096 },
                "--disk" => settings with { DiskBytes = Number(1L << 30, 1L << 48) },
                "--memory" => settings with { MemoryBytes = Number(64 << 20, 1L << 40) },
                "--snapshots" => settings with { Snapshots = (int)Number(1, 1000) },
                "--changed-percent" => settings with { ChangedPercent = (int)Number(1, 100) },
                "--seconds" => settings with { Duration = TimeSpan.FromSeconds(Number(1, 86_400)) },
                "--warm-up" => settings with { WarmUp = TimeSpan.FromSeconds(Number(1, 86_400)) },
                "--depth" => settings with { Depth = (int)Number(1, 4096) },
                "--kills" => settings with { Kills = (int)Number(1, 1000) },
                "--twice" => settings with { WritesTwice = true },
                "--cold" => settings with { IsCold = true },
                _ => throw new FormatException($"unknown argument {args[i]}"),
            };
        }

        return settings.Folder.Length > 0 ? settings : throw new FormatException("--dir is missing");
    }
}
