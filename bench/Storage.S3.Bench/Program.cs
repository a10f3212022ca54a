using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Storage.S3.Bench;

// Loads an S3 gateway over some connections, each with one request at a time, and prints figures as JSON. bench/s3 runs
// it on a cluster and adds what the daemons spent.
//
//     s3-bench --endpoint URL --access-key KEY --secret-key KEY [--region us-east-1] --bucket NAME --load put|get|list
//              [--bytes 4096] [--objects 1000] [--connections 16] [--seconds 5] [--folders 10]
//
//     put     writes objects under new keys; --objects ends it early. With --among N they lie among N keys of 'fill'
//     get     reads objects of 'fill' at random
//     list    lists 1 000 keys from a random one of them on; or sends --query, whose parameters are sorted and encoded
//     fill    makes the bucket and --objects objects in it, whatever time that takes; --first N skips N of them
//
// The keys of 'fill' go round the folders, so with one folder they ascend.
string load = Option("--load", "put");
string bucket = Option("--bucket", "bench");
int objects = int.Parse(Option("--objects", "1000"), CultureInfo.InvariantCulture);
int connections = int.Parse(Option("--connections", "16"), CultureInfo.InvariantCulture);
int folders = int.Parse(Option("--folders", "10"), CultureInfo.InvariantCulture);
int among = int.Parse(Option("--among", "0"), CultureInfo.InvariantCulture);
string query = Option("--query", "");
double seconds =
    load == "fill" ? double.MaxValue : double.Parse(Option("--seconds", "5"), CultureInfo.InvariantCulture);
var endpoint = new Uri(Option("--endpoint", "http://127.0.0.1:10808"));
var signer = new Signer(
    endpoint,
    Option("--access-key", ""),
    Option("--secret-key", ""),
    Option("--region", "us-east-1")
);
var body = new byte[int.Parse(Option("--bytes", "4096"), CultureInfo.InvariantCulture)];
new Random(1).NextBytes(body);
string run = load == "fill" ? "" : $"{Guid.NewGuid():N}";
if (load == "fill")
{
    using var first = new Connection(endpoint);
    try
    {
        first.Run(signer.Head("PUT", "/" + bucket, "", 0), default);
    }
    catch (InvalidOperationException error) when (error.Message.Contains("<Code>BucketAlready"))
    {
        // An earlier turn has made it. Some stores answer 200 then, and others this.
    }
}

long next = long.Parse(Option("--first", "0"), CultureInfo.InvariantCulture) - 1;
long answered = 0;
var latencies = new ConcurrentBag<List<double>>();
var failures = new ConcurrentQueue<Exception>();
var clock = Stopwatch.StartNew();
Thread[] threads = [.. Enumerable.Range(0, connections).Select(number => new Thread(() => Work(number)))];
foreach (Thread thread in threads)
{
    thread.Start();
}

foreach (Thread thread in threads)
{
    thread.Join();
}

double took = clock.Elapsed.TotalSeconds;
if (failures.TryDequeue(out Exception? failure))
{
    Console.Error.WriteLine(failure.Message);
    return 1;
}

double[] all = [.. latencies.SelectMany(one => one).Order()];
Console.WriteLine(
    JsonSerializer.Serialize(
        new Dictionary<string, double>
        {
            ["operations"] = all.Length,
            ["iops"] = all.Length / took,
            ["mb_s"] = (load is "put" or "fill" ? (double)all.Length * body.Length : answered) / took / 1e6,
            ["mean_ms"] = all.Average(),
            ["median_ms"] = all[all.Length / 2],
            ["p99_ms"] = all[(int)(all.Length * 0.99)],
            ["slowest_ms"] = all[^1],
            ["client_cpu_s"] = Process.GetCurrentProcess().TotalProcessorTime.TotalSeconds,
        }
    )
);
return 0;

void Work(int number)
{
    var random = new Random(number);
    var taken = new List<double>();
    try
    {
        using var connection = new Connection(endpoint);
        while (clock.Elapsed.TotalSeconds < seconds && failures.IsEmpty)
        {
            bool writes = load is "put" or "fill";
            long item = writes ? Interlocked.Increment(ref next) : random.Next(objects);
            if (item >= objects && writes)
            {
                break;
            }

            byte[] head = load switch
            {
                "list" when query.Length > 0 => signer.Head("GET", "/" + bucket, query, 0),
                "list" => signer.Head(
                    "GET",
                    "/" + bucket,
                    $"list-type=2&max-keys=1000&start-after={Key(item).Replace("/", "%2F")}",
                    0
                ),
                "get" => signer.Head("GET", $"/{bucket}/{Key(item)}", "", 0),
                "put" when among > 0 => signer.Head(
                    "PUT",
                    $"/{bucket}/{Key(random.Next(among))}-{run[..8]}{item}",
                    "",
                    body.Length
                ),
                _ => signer.Head("PUT", $"/{bucket}/{run}{Key(item)}", "", body.Length),
            };
            double begun = clock.Elapsed.TotalMilliseconds;
            long length = connection.Run(head, writes ? body : default);
            taken.Add(clock.Elapsed.TotalMilliseconds - begun);
            Interlocked.Add(ref answered, length);
        }
    }
    catch (Exception error)
    {
        failures.Enqueue(error);
    }

    latencies.Add(taken);
}

string Key(long item) => $"folder-{item % folders}/object-{item:d9}";

string Option(string name, string otherwise) => Array.IndexOf(args, name) is >= 0 and int at ? args[at + 1] : otherwise;
