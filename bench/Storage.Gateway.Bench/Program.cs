using System.Globalization;
using System.Text.Json;
using Storage.Gateway.Bench;

const string Usage = """
    Measures how a gateway's loops scale, before OSDs that answer at once. It needs no cluster.

    gateway-bench [--seconds S] [--rounds N] [--json]

      --seconds S   length of each measurement, 0.1 to 60; default 1
      --rounds N    measurements of each load, 1 to 99, taken by turns; the median is shown; default 3
      --json        print JSON in place of a table
    """;

(double seconds, int rounds, bool asJson) = (1, 3, false);
for (int i = 0; i < args.Length; i++)
{
    bool isValid = args[i] switch
    {
        "--json" => asJson = true,
        "--seconds" => double.TryParse(Next(), CultureInfo.InvariantCulture, out seconds)
            && seconds is >= 0.1 and <= 60,
        "--rounds" => int.TryParse(Next(), CultureInfo.InvariantCulture, out rounds) && rounds is >= 1 and <= 99,
        _ => false,
    };
    if (!isValid)
    {
        await Console.Error.WriteLineAsync(Usage);
        return 2;
    }

    string? Next() => args.ElementAtOrDefault(++i);
}

int[] counts = [1, 2, 4, 8, 16];
Load[] loads =
[
    .. counts.Select(loops => new Load(Writes: false, 4096, Depth: 32, Volumes: loops, loops)),
    .. counts.Select(loops => new Load(Writes: true, 4096, Depth: 32, Volumes: loops, loops)),
    .. counts[..2].Select(loops => new Load(Writes: false, 4096, Depth: 128, Volumes: 1, loops)),
    .. counts[..2].Select(loops => new Load(Writes: true, 4096, Depth: 128, Volumes: 1, loops)),
    .. counts[..2].Select(loops => new Load(Writes: false, Guest.LongestRequest, Depth: 32, Volumes: 1, loops)),
];
var all = new List<Figures>();
for (int round = 0; round < rounds; round++)
{
    foreach (Load load in loads)
    {
        all.Add(await Trial.RunAsync(load, TimeSpan.FromSeconds(seconds)));
    }
}

Figures[] medians =
[
    .. all.GroupBy(one => one.Load).Select(same => same.OrderBy(one => one.OperationsPerSecond).ElementAt(rounds / 2)),
];
if (asJson)
{
    var options = new JsonSerializerOptions { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    Console.WriteLine(JsonSerializer.Serialize(new { Cores = Environment.ProcessorCount, Results = medians }, options));
    return 0;
}

Console.WriteLine("request   KiB  depth  volumes  loops  operations/s  CPU µs each");
foreach ((Load load, double rate, double cpu) in medians)
{
    Console.WriteLine(
        string.Create(
            CultureInfo.InvariantCulture,
            $"{(load.Writes ? "write" : "read"), -7} {load.Bytes >> 10, 5} {load.Depth, 6} {load.Volumes, 8} "
                + $"{load.Loops, 6} {rate, 13:0} {cpu, 12:0.00}"
        )
    );
}

return 0;
