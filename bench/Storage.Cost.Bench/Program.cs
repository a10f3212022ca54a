using Storage.Cost.Bench;

if (
    args is not [var folder, var name, "plain" or "callgrind"]
    || Array.Find(Layout.All, one => one.Name == name) is not { } layout
)
{
    string names = string.Join('|', Layout.All.Select(one => one.Name));
    Console.Error.WriteLine($"usage: cost-bench FOLDER {names} plain|callgrind; bench/cost runs it");
    return 2;
}

var meter = new Meter(folder, args[2] == "callgrind");
meter.Tls = layout.HasTls ? new MeteredTls(meter) : null;
var cluster = new MeteredCluster(meter, folder, layout);
if (layout.Loads is [])
{
    new BucketLoads(cluster).Measure();
}
else
{
    new VolumeLoads(cluster).Measure();
}

return 0;
