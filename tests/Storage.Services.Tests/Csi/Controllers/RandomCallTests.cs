using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Storage.Csi.V1;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;

namespace Storage.Csi.Tests.Controllers;

/// <summary>Seeded sequences of calls: valid ones against a model, and ones with extreme fields.</summary>
public sealed class RandomCallTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public RandomCallTests() => _csi = new(_world.Store);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void VolumesAndSnapshotsAreIndependent(int seed) =>
        _world.Run(async () =>
        {
            var random = new Random(seed);
            Dictionary<string, long> model = [];
            for (int step = 1; step <= 100; step++)
            {
                string? id = model.Count == 0 ? null : model.Keys.ElementAt(random.Next(model.Count));
                switch (id is null ? 0 : random.Next(7))
                {
                    case 0:
                        id = await _csi.CreateAsync($"v{step}");
                        await _csi.WriteAsync(id, model[id] = step);
                        break;
                    case 1:
                        model[await _csi.CreateAsync($"v{step}", id)] = model[id!];
                        break;
                    case 2 or 3 when !id!.Contains('@'):
                        model[await _csi.SnapshotAsync($"s{step}", id)] = model[id];
                        await _csi.WriteAsync(id, model[id] = step);
                        break;
                    case 4:
                        Assert.Equal(model.Keys.Order(), await _csi.ListAsync());
                        break;
                    default:
                        await CheckAndDeleteAsync(id!);
                        break;
                }
            }

            foreach (string id in model.Keys.ToList())
            {
                await CheckAndDeleteAsync(id);
            }

            Assert.Empty(await _csi.DirectoryAsync());

            async Task CheckAndDeleteAsync(string id)
            {
                Assert.Equal(model[id], await _csi.ReadAsync(id));
                await _csi.DeleteAsync(id);
                model.Remove(id);
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void NoRequestIsAFaultOfTheDriver() =>
        _world.Run(async () =>
        {
            var random = new Random(3);
            string volume = await _csi.CreateAsync("a");
            string[] texts =
            [
                .. "|@|a@|@a|node/|node/a|csigroup-g|id:a|.|a/b|\0".Split('|'),
                .. "-1|0|1e99|99999999999999999999d|9Ei|true|xfs|fast".Split('|'),
                volume,
                volume,
                volume,
                await _csi.SnapshotAsync("s", volume),
                new('é', 5000),
                "00000000-0000-8000-8000-000000000001",
                "ffffffff-ffff-8fff-bfff-ffffffffffff",
                Services.Pages.TokenOf("csi pool ! 0"),
            ];
            string[] keys =
            [
                "pool",
                "namespace",
                "tier",
                "keep",
                "fsType",
                "encrypted",
                "iopsLimit",
                "bandwidthLimit",
                "",
            ];
            long[] numbers = [0, 1, -1, MiB, int.MaxValue, long.MaxValue, long.MinValue];

            // GetCapacity needs the monitors' admin API.
            (object Service, MethodDescriptor Method)[] methods =
            [
                .. V1
                    .Controller.Descriptor.Methods.Where(one => one.Name != "GetCapacity")
                    .Select(one => ((object)_csi.Volumes, one)),
                .. GroupController.Descriptor.Methods.Select(one => ((object)_csi.Groups, one)),
            ];
            for (int i = 0; i < 3000; i++)
            {
                (object service, MethodDescriptor method) = Pick(methods);
                IMessage request = Fill(method.InputType);
                Exception? failure = await Record.ExceptionAsync(() =>
                    (Task)service.GetType().GetMethod(method.Name)!.Invoke(service, [request, Call])!
                );
                Assert.False(
                    failure is not null && CsiErrors.CodeOf(failure) == StatusCode.Internal,
                    $"{request}: {failure}"
                );
            }

            T Pick<T>(T[] choices) => choices[random.Next(choices.Length)];

            IMessage Fill(MessageDescriptor type)
            {
                IMessage message =
                    type == VolumeCapability.Descriptor && random.Next(4) > 0 ? Raw() : type.Parser.ParseFrom([]);
                foreach (FieldDescriptor field in type.Fields.InFieldNumberOrder())
                {
                    if (message is VolumeCapability { Block: not null } || random.Next(4) < (field.IsMap ? 3 : 1))
                    {
                        continue;
                    }

                    if (field.IsMap)
                    {
                        ((System.Collections.IDictionary)field.Accessor.GetValue(message))[Pick(keys)] = Pick(texts);
                    }
                    else if (field.IsRepeated)
                    {
                        ((System.Collections.IList)field.Accessor.GetValue(message)).Add(ValueOf(field));
                    }
                    else
                    {
                        field.Accessor.SetValue(message, ValueOf(field));
                    }
                }

                return message;
            }

            object ValueOf(FieldDescriptor field) =>
                field.FieldType switch
                {
                    FieldType.Message => Fill(field.MessageType),
                    FieldType.Int64 => Pick(numbers),
                    FieldType.Int32 => (int)Pick(numbers),
                    FieldType.Enum => Enum.ToObject(field.EnumType.ClrType, random.Next(9)),
                    FieldType.Bool => random.Next(2) == 0,
                    _ => Pick(texts),
                };
        });
}
