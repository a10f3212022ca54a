using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;

namespace Storage.Targets.Tests;

/// <summary>A disk whose boot sector copies some sectors through the firmware's driver, and then ends QEMU.</summary>
internal static class BootDisk
{
    public const int CopySector = 128;

    private static readonly string[] s_program =
    [
        "31C0 8ED8 BE207C", // ds = 0; si = the address packet
        "B442 CD13 7209", // read; skip the write after an error
        "C6440880 B80043 CD13", // change the packet's sector to 128; write
        "88E0 0410 E6F4 F4 000000", // send the firmware's status + 16 to QEMU's exit port; halt
        "1000 4000 0000 0010 0100000000000000", // the packet: 64 sectors, to 1000:0000, from sector 1
    ];

    /// <summary>What is copied to <see cref="CopySector"/>.</summary>
    public static byte[] Data { get; } = Pattern(64 * 512, 7);

    /// <summary>The disk's first sectors.</summary>
    public static byte[] Image { get; } =
    [.. Convert.FromHexString(string.Concat(s_program).Replace(" ", "").PadRight(2 * 510, '0')), 0x55, 0xAA, .. Data];

    /// <summary>Runs QEMU with the options of such a disk until the copy is made.</summary>
    public static async Task BootAsync(params string[] disk)
    {
        const string Machine =
            "-M q35,memory-backend=ram -accel tcg -m 64M -object memory-backend-memfd,id=ram,size=64M -nodefaults "
            + "-nographic -serial file:/dev/stdout -no-reboot -boot reboot-timeout=0,strict=on "
            + "-device isa-debug-exit,iobase=0xf4";
        (int status, string text) = await OutsideClient.RunAsync(
            "qemu-system-x86_64",
            [.. Machine.Split(' '), .. disk]
        );
        Assert.True(status == (2 * 16) + 1, $"QEMU has ended with {status}: {text}");
    }
}
