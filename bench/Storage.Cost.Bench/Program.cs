using Storage.Cost.Bench;

if (args is not [var folder, var layout, "plain" or "callgrind"])
{
    Console.Error.WriteLine("usage: cost-bench FOLDER copies|4+2|tiers|s3 plain|callgrind; bench/cost runs it");
    return 2;
}

var cluster = new MeteredCluster(new Meter(args[2] == "callgrind"), folder, layout == "s3" ? "copies" : layout);
if (layout == "s3")
{
    new BucketLoads(cluster).Measure();
}
else
{
    new VolumeLoads(cluster, layout).Measure();
}

return 0;
