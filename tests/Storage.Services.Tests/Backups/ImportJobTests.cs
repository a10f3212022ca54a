using System.Security.Cryptography;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Stores;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Imports of images from a target's bucket, and from streams.</summary>
public sealed class ImportJobTests : IDisposable
{
    private readonly BackupWorld _world = new();
    private readonly byte[] _image = new byte[(2 << 20) + 5000];

    public ImportJobTests()
    {
        new Random(1).NextBytes(_image.AsSpan(0, 70_000));
        new Random(2).NextBytes(_image.AsSpan(2 << 20));
        _world.Objects["images/disk"] = _image;
    }

    private byte[] InWholeSectors => [.. _image, .. new byte[120]];

    public void Dispose() => _world.Dispose();

    [Fact]
    public void ATenantImportsOnlySharedImagesAndTheirOwn() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Cluster.AddTenantAsync("shop");
            await _world.AddTargetAsync("fast");
            _world.Objects["images/fast/bank/disk"] = _world.Objects["images/fast/shop/disk"] = _image;
            await FailsAsync(ErrorCode.NotPermitted, _world.ImportAsync("config", "fast/shop/a", shop));
            await FailsAsync(ErrorCode.Invalid, _world.ImportAsync("images/../config", "fast/shop/a", shop));
            await FailsAsync(ErrorCode.NotPermitted, _world.ImportAsync("images/fast/bank/disk", "fast/shop/a", shop));
            await FailsAsync(ErrorCode.NotFound, _world.ImportAsync("images/none", "fast/shop/a", shop));

            string id = (await _world.ImportAsync("images/disk", "fast/shop/a", shop)).Volume.Id;
            Assert.Equal(InWholeSectors, await ExportAsync("fast/shop/a", shop));
            Assert.Equal(id, (await _world.ImportAsync("images/disk", "fast/shop/a", shop)).Volume.Id);
            await FailsAsync(ErrorCode.Exists, _world.ImportAsync("images/fast/shop/disk", "fast/shop/a", shop));
            await FailsAsync(
                ErrorCode.NotPermitted,
                ExportAsync("fast/shop/a", await _world.Cluster.AddTenantAsync("bank"))
            );
        });

    [Fact]
    public void AnotherFormatIsRefusedByName() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            "vhdxfile"u8.CopyTo(_image);
            Assert.Contains("vhdx", await FailsAsync(ErrorCode.Invalid, _world.ImportAsync("images/disk", "pool/a")));
        });

    [Fact]
    public void WhatIsNoDiskIsRefusedInABucketToo() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            _world.Objects["images/page"] = "<html>404 Not Found</html>"u8.ToArray();
            _world.Objects["images/disk.qcow2"] = _world.Objects["images/disk.vhd"] = _image;
            foreach (string key in (string[])["images/page", "images/disk.qcow2", "images/disk.vhd"])
            {
                Assert.Contains("--format raw", await FailsAsync(ErrorCode.Invalid, _world.ImportAsync(key, "pool/a")));
            }
        });

    [Fact]
    public void AStreamIsFilledUpToWholeSectorsAndTheCallerIsTold() =>
        _world.Run(async () =>
        {
            var warnings = new List<string>();
            var import = new ImageImport("pool/a", new MemoryStream(_image), "the upload");
            await _world.Services.Transfers.ImportAsync(import, Caller.Self with { Warn = warnings.Add }, default);
            Assert.Equal(InWholeSectors, await ExportAsync("pool/a", Caller.Self));
            Assert.Contains($"rounded up from {_image.Length}", Assert.Single(warnings));
        });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void DamageOnTheWayIsFoundAndTheRepeatBeginsAnew(bool hasHash) =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            string hash = hasHash ? Convert.ToHexString(SHA256.HashData(_image)) : "";
            _world.Override = request =>
            {
                if (request.Headers.GetValueOrDefault("Range") != "bytes=0-2097151")
                {
                    return null;
                }

                _world.Override = null;
                ServerAnswer answer = _world.Serve(request);
                answer.Body[1 << 20] ^= 1;
                return Task.FromResult(answer);
            };
            await FailsAsync(ErrorCode.Damaged, _world.ImportAsync("images/disk", "pool/a", sha256: hash));
            await FailsAsync(ErrorCode.Interrupted, ExportAsync("pool/a", Caller.Self));
            await _world.ImportAsync("images/disk", "pool/a", sha256: hash);
            Assert.Equal(InWholeSectors, await ExportAsync("pool/a", Caller.Self));
        });

    [Fact]
    public void AnImportOfAStreamIsAJobWhoseCancellationRemovesTheVolume() =>
        _world.Run(async () =>
        {
            var upload = new System.IO.Pipelines.Pipe(new(pauseWriterThreshold: 0));
            await upload.Writer.WriteAsync(_image);
            var filling = new TaskCompletionSource();
            Task import = _world.Services.Transfers.ImportAsync(
                new ImageImport("pool/a", upload.Reader.AsStream(), "the upload"),
                Caller.Self with
                {
                    Progress = _ => filling.TrySetResult(),
                },
                default
            );
            await filling.Task;
            JobService jobs = _world.Cluster.NewServices().Jobs;
            Job job = Assert.Single((await jobs.ListAsync(new() { Active = true }, Caller.Self, default)).Jobs);
            Assert.Equal("cancelled", (await jobs.CancelAsync(new() { Id = job.Id }, Caller.Self, default)).State);
            await FailsAsync(ErrorCode.Cancelled, import);
            await FailsAsync(ErrorCode.NotFound, _world.Cluster.Store.GetAsync(VolumeWorld.Name("a")).AsTask());
        });

    private async Task<byte[]> ExportAsync(string volume, Caller caller)
    {
        using var image = new MemoryStream();
        await _world.Services.Transfers.ExportAsync(new ImageExport(volume, image), caller, default);
        return image.ToArray();
    }
}
