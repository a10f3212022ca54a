using Storage.Nvme;

namespace Storage.Tests.Kit.Nvme;

/// <summary>Commands as the specification lays them out.</summary>
internal static class Commands
{
    public const uint Enabled = 0x0046_0001; // CC with the sizes of queue entries

    public static NvmeCommand GetProperty(uint offset, bool isLong = false) =>
        new()
        {
            Opcode = 0x7F,
            Namespace = 4,
            Dword10 = isLong ? 1u : 0,
            Dword11 = offset,
        };

    public static NvmeCommand Configure(uint value) =>
        new()
        {
            Opcode = 0x7F,
            Dword11 = 0x14,
            Dword12 = value,
        };

    public static NvmeCommand Admin(AdminOpcode opcode, uint dword10 = 0, uint dword11 = 0, uint space = 0) =>
        new()
        {
            Opcode = (byte)opcode,
            Namespace = space,
            Dword10 = dword10,
            Dword11 = dword11,
        };

    public static NvmeCommand Identify(uint subject, uint space = 0) =>
        Admin(AdminOpcode.Identify, subject, 0, space) with
        {
            DataLength = 4096,
        };

    public static NvmeCommand GetLog(uint page, uint length, uint offset = 0) =>
        Admin(AdminOpcode.GetLogPage, page | (((length / 4) - 1) << 16), ((length / 4) - 1) >> 16, uint.MaxValue) with
        {
            DataLength = length,
            Dword12 = offset,
        };

    public static NvmeCommand Io(IoOpcode opcode, ulong block = 0, uint blocks = 1, byte fuse = 0) =>
        new()
        {
            Opcode = (byte)opcode,
            Flags = fuse,
            Namespace = 1,
            FirstBlock = block,
            Dword12 = blocks - 1,
        };

    public static NvmeCommand Read(ulong block, uint blocks, uint blockSize = 512) =>
        Io(IoOpcode.Read, block, blocks) with
        {
            DataLength = blocks * blockSize,
        };

    public static NvmeCommand Deallocate(int ranges) =>
        Io(IoOpcode.DatasetManagement) with
        {
            Dword10 = (uint)ranges - 1,
            Dword11 = 4,
        };

    public static byte[] Range(ulong block, uint blocks) =>
        [0, 0, 0, 0, .. BitConverter.GetBytes(blocks), .. BitConverter.GetBytes(block)];
}
