using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using Arm = System.Runtime.Intrinsics.Arm.Aes;
using X86 = System.Runtime.Intrinsics.X86.Aes;

namespace Storage.Luks;

/// <summary>The rounds of AES by the processor's instructions. A round ends with its key, as on x86-64. The
/// instructions of ARM64 begin with a key, so they get one of zeroes.</summary>
internal static class AesRound
{
    public static bool IsSupported => X86.IsSupported || Arm.IsSupported;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector128<byte> Encrypt(Vector128<byte> block, Vector128<byte> key) =>
        X86.IsSupported ? X86.Encrypt(block, key) : Arm.MixColumns(Arm.Encrypt(block, default)) ^ key;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector128<byte> EncryptLast(Vector128<byte> block, Vector128<byte> key) =>
        X86.IsSupported ? X86.EncryptLast(block, key) : Arm.Encrypt(block, default) ^ key;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector128<byte> Decrypt(Vector128<byte> block, Vector128<byte> key) =>
        X86.IsSupported ? X86.Decrypt(block, key) : Arm.InverseMixColumns(Arm.Decrypt(block, default)) ^ key;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector128<byte> DecryptLast(Vector128<byte> block, Vector128<byte> key) =>
        X86.IsSupported ? X86.DecryptLast(block, key) : Arm.Decrypt(block, default) ^ key;

    public static Vector128<byte> InverseMixColumns(Vector128<byte> block) =>
        X86.IsSupported ? X86.InverseMixColumns(block) : Arm.InverseMixColumns(block);
}
