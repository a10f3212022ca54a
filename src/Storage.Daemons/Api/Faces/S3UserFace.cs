using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>S3UserApi</c> of <c>s3_users.proto</c>.</summary>
internal sealed class S3UserFace(ApiCalls calls) : S3UserApi.S3UserApiBase
{
    public override Task<S3UserInfo> CreateS3User(CreateS3UserRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateS3UserRequest, S3UserInfo>(request, context, services => services.S3Users.CreateAsync);

    public override Task<S3UserInfo> GetS3User(GetS3UserRequest request, ServerCallContext context) =>
        calls.RunAsync<GetS3UserRequest, S3UserInfo>(request, context, services => services.S3Users.GetAsync);

    public override Task<S3UserPage> ListS3Users(ListS3UsersRequest request, ServerCallContext context) =>
        calls.RunAsync<ListS3UsersRequest, S3UserPage>(request, context, services => services.S3Users.ListAsync);

    public override Task<Empty> RemoveS3User(RemoveS3UserRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveS3UserRequest, Empty>(request, context, services => services.S3Users.RemoveAsync);

    public override Task<S3UserInfo> SuspendS3User(GetS3UserRequest request, ServerCallContext context) =>
        calls.RunAsync<GetS3UserRequest, S3UserInfo>(request, context, services => services.S3Users.SuspendAsync);

    public override Task<S3UserInfo> ResumeS3User(GetS3UserRequest request, ServerCallContext context) =>
        calls.RunAsync<GetS3UserRequest, S3UserInfo>(request, context, services => services.S3Users.ResumeAsync);

    public override Task<S3KeyPair> CreateS3Key(CreateS3KeyRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateS3KeyRequest, S3KeyPair>(request, context, services => services.S3Users.CreateKeyAsync);

    public override Task<Empty> RemoveS3Key(RemoveS3KeyRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveS3KeyRequest, Empty>(request, context, services => services.S3Users.RemoveKeyAsync);

    public override Task<S3IdentityImport> ImportS3Identities(
        ImportS3IdentitiesRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ImportS3IdentitiesRequest, S3IdentityImport>(request, context, services =>
            services.S3Users.ImportIdentitiesAsync
        );

    public override Task<Empty> SetS3Policy(SetS3PolicyRequest request, ServerCallContext context) =>
        calls.RunAsync<SetS3PolicyRequest, Empty>(request, context, services => services.S3Users.SetPolicyAsync);

    public override Task<S3PolicyPage> ListS3Policies(ListS3PoliciesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListS3PoliciesRequest, S3PolicyPage>(request, context, services =>
            services.S3Users.ListPoliciesAsync
        );

    public override Task<Empty> RemoveS3Policy(RemoveS3PolicyRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveS3PolicyRequest, Empty>(request, context, services => services.S3Users.RemovePolicyAsync);

    public override Task<S3QuotaChange> SetS3UserQuota(SetS3UserQuotaRequest request, ServerCallContext context) =>
        calls.RunAsync<SetS3UserQuotaRequest, S3QuotaChange>(request, context, services =>
            services.S3Users.SetQuotaAsync
        );

    public override Task<S3UsagePage> ListS3Usage(ListS3UsageRequest request, ServerCallContext context) =>
        calls.RunAsync<ListS3UsageRequest, S3UsagePage>(request, context, services => services.S3Users.ListUsageAsync);
}
