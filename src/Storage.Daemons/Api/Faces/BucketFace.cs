using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>BucketApi</c> of <c>buckets.proto</c>.</summary>
internal sealed class BucketFace(ApiCalls calls) : BucketApi.BucketApiBase
{
    public override Task<BucketChange> CreateBucket(CreateBucketRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateBucketRequest, BucketChange>(request, context, services => services.Buckets.CreateAsync);

    public override Task<BucketInfo> GetBucket(GetBucketRequest request, ServerCallContext context) =>
        calls.RunAsync<GetBucketRequest, BucketInfo>(request, context, services => services.Buckets.GetAsync);

    public override Task<BucketPage> ListBuckets(ListBucketsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListBucketsRequest, BucketPage>(request, context, services => services.Buckets.ListAsync);

    public override Task<BucketChange> RemoveBucket(RemoveBucketRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveBucketRequest, BucketChange>(request, context, services => services.Buckets.RemoveAsync);

    public override Task<BucketChange> RemoveBucketObject(
        RemoveBucketObjectRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveBucketObjectRequest, BucketChange>(request, context, services =>
            services.Buckets.RemoveObjectAsync
        );

    public override Task<S3QuotaChange> SetBucketQuota(SetBucketQuotaRequest request, ServerCallContext context) =>
        calls.RunAsync<SetBucketQuotaRequest, S3QuotaChange>(request, context, services =>
            services.Buckets.SetQuotaAsync
        );

    public override Task<BucketChange> ConfigureBucket(ConfigureBucketRequest request, ServerCallContext context) =>
        calls.RunAsync<ConfigureBucketRequest, BucketChange>(request, context, services =>
            services.Buckets.ConfigureAsync
        );

    public override Task<BucketInfo> SetBucketPool(SetBucketPoolRequest request, ServerCallContext context) =>
        calls.RunAsync<SetBucketPoolRequest, BucketInfo>(request, context, services => services.Buckets.SetPoolAsync);

    public override Task<BucketCount> RecountBucket(RecountBucketRequest request, ServerCallContext context) =>
        calls.RunAsync<RecountBucketRequest, BucketCount>(request, context, services => services.Buckets.RecountAsync);

    public override Task<BucketInfo> SetBucketTier(SetBucketTierRequest request, ServerCallContext context) =>
        calls.RunAsync<SetBucketTierRequest, BucketInfo>(request, context, services =>
            services.Wishes.SetOfBucketAsync
        );
}
