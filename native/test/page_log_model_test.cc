// Random steps of two replicas of a page log, against whole copies of the database.
#include <deque>

#include "page_log_fixture.h"

namespace clustor::test {
namespace {

constexpr size_t kPageCountMax = 24;

struct Node {
  Status Open(Secrecy secrecy) {
    replica.reset();
    StatusOr<std::shared_ptr<PageStore>> store = OpenStore(&env, secrecy, host);
    RETURN_IF_ERROR(store.status());
    replica.emplace(std::move(*store));
    return ScanAll(replica->store.get());
  }

  FaultEnv env;
  std::shared_ptr<PageHost> host;
  std::optional<Replica> replica;
};

struct ModelLayer {
  Database database;
  bool is_whole = false;
  Changes changes = {};
};

struct Reader {
  std::unique_ptr<PageStore::View> view;
  Database database;
};

class World {
 public:
  explicit World(uint64_t seed) : random_(seed) {}

  void Run() {
    // The replicas begin with other pages, as they do when their log has carried statements.
    for (Node* node : {follower_, leader_}) {
      committed_.clear();
      node->env.EndTrace();
      // With more memory, more of the small changes become patches.
      node->host = NewHost(8 + random_() % 56);
      CHECK_OK(node->Open(kSecrecies[random_() % 2]));
      CHECK_OK(Commit(node->replica->store, &committed_, 1 + random_() % kPageCountMax, &random_));
    }
    kept_ = committed_;
    const StatusOr<Changes> whole = leader().Propose(&kept_, PageCount(), &random_);
    CHECK_OK(whole.status());
    layers_.push_back({kept_, true, *whole});
    encoded_count_ = 1;
    CommitOldest();
    for (int step = 0; step < 250 && !CurrentTestFailed(); ++step) Step();
    CHECK(index_ > 1);
  }

 private:
  Replica& leader() { return *leader_->replica; }
  Replica& follower() { return *follower_->replica; }
  Replica& Either() { return random_() % 2 == 0 ? leader() : follower(); }

  size_t PageCount() {
    return random_() % 2 == 0 ? kept_.size() / kDatabasePageBytes : 1 + random_() % kPageCountMax;
  }

  size_t PieceBytes() { return 1 + random_() % (size_t{2} << random_() % 15); }

  void Step() {
    static constexpr std::pair<int, void (World::*)()> kSteps[] = {
        {20, &World::Call},         {10, &World::Cut},           {25, &World::EncodePiece},
        {12, &World::CommitOldest}, {8, &World::StepCheckpoint}, {8, &World::Read},
        {5, &World::Lend},          {4, &World::Abandon},        {3, &World::Move},
        {3, &World::CommitAside},   {1, &World::Drop},           {1, &World::ChangeLeader}};
    int rest = static_cast<int>(random_() % 100);
    const auto* step = kSteps;
    while ((rest -= step->first) >= 0) ++step;
    (this->*step->second)();
    CHECK(leader().Shows(kept_, ViewKind::kAhead));
    CHECK(leader().IsAt(committed_, index_));
    CHECK(follower().IsAt(committed_, index_));
  }

  void Call() {
    Database model = kept_;
    const uint64_t commit_count = random_() % 4;
    for (uint64_t done = 0; done < commit_count; ++done) {
      CHECK_OK(leader().Write(&model, PageCount(), &random_));
    }
    {
      Database rolled_back = model;
      PageStore::View view(leader().store, ViewKind::kAhead);
      CHECK(view.BeginWrite());
      CHECK_OK(EditPages(&view, &rolled_back, PageCount(), &random_));
      CHECK(Shows(&view, rolled_back));
    }
    CHECK(leader().Shows(model, ViewKind::kAhead));
    if (random_() % 3 == 0) {
      CHECK_EQ(leader().log.UndoCall(), commit_count > 0);
      return;
    }
    leader().log.KeepCall();
    kept_ = std::move(model);
    has_kept_ |= commit_count > 0;
  }

  void Cut() {
    const bool is_whole = random_() % 8 == 0;
    CHECK_EQ(leader().log.Cut(is_whole), has_kept_);
    if (std::exchange(has_kept_, false)) layers_.push_back({kept_, is_whole});
  }

  void EncodePiece() {
    if (encoded_count_ == layers_.size()) return;
    const StatusOr<bool> is_last =
        leader().EncodePiece(PieceBytes(), &layers_[encoded_count_].changes);
    CHECK_OK(is_last.status());
    encoded_count_ += *is_last ? 1 : 0;
  }

  void CommitOldest() {
    if (encoded_count_ == 0) {
      CHECK_EQ(leader().log.Promote(PositionOf(1)).code(), StatusCode::kInvalidArgument);
      return;
    }
    CHECK_OK(follower().Stage(layers_.front().changes, PieceBytes()));
    if (index_ > 0) CHECK(follower().Shows(committed_, ViewKind::kAhead));
    StepCheckpoint();
    CHECK_OK(follower().log.Publish(PositionOf(++index_)));
    CHECK_OK(leader().log.Promote(PositionOf(index_)));
    committed_ = std::move(layers_.front().database);
    layers_.pop_front();
    --encoded_count_;
  }

  // The follower gets only some of a write.
  void Abandon() {
    if (layers_.empty() || layers_.front().changes.empty()) return;
    const ConstPage changes = layers_.front().changes;
    CHECK_OK(follower().Stage(changes.first(random_() % changes.size()), PieceBytes()));
    if (random_() % 2 == 0) return;
    if (random_() % 2 == 0) follower().log.DiscardStaged();
    CHECK_EQ(follower().log.Publish(PositionOf(1)).code(), StatusCode::kInvalidArgument);
  }

  // The follower adopts the leader's layers and writes on top of them. The leader adopts that.
  void Lend() {
    Cut();
    while (encoded_count_ < layers_.size() && !CurrentTestFailed()) EncodePiece();
    if (std::ranges::any_of(layers_, &ModelLayer::is_whole)) return;
    for (const ModelLayer& layer : layers_) {
      CHECK_OK(follower().Stage(layer.changes, PieceBytes()));
      CHECK_OK(follower().log.Adopt());
      CHECK(follower().Encode().value() == layer.changes);
    }
    CHECK(follower().log.NewestChecksum() == ChecksumOf(kept_));
    const StatusOr<Changes> changes = follower().Propose(&kept_, PageCount(), &random_);
    CHECK_OK(changes.status());
    follower().log.Drop();
    const size_t half = changes->size() / 2;
    CHECK_OK(leader().log.Stage(ConstPage(*changes).first(half), true));
    CommitOldest();
    CHECK_OK(leader().log.Stage(ConstPage(*changes).subspan(half), false));
    CHECK_OK(leader().log.Adopt());
    layers_.push_back({kept_});
  }

  void Move() {
    ++index_;
    CHECK_OK(leader().log.Move(PositionOf(index_)));
    CHECK_OK(follower().log.Move(PositionOf(index_)));
  }

  // The store discards it.
  void CommitAside() {
    Database model = committed_;
    CHECK_OK(Commit(Either().store, &model, PageCount(), &random_));
  }

  void StepCheckpoint() {
    PageStore& store = *Either().store;
    store.BeginCheckpoint();
    CHECK_OK(store.ContinueCheckpoint((1 + random_() % 30) * kDatabasePageBytes).status());
  }

  void Read() {
    for (Reader& reader : readers_) CHECK(Shows(reader.view.get(), reader.database));
    if (readers_.size() == 3) readers_.pop_front();
    const bool is_copy = random_() % 2 == 0;
    Database expected = committed_;
    if (is_copy) {
      const std::vector<std::byte> page = EncodePositionPage(
          {ChecksumOf(committed_), PositionOf(index_)}, {committed_.data(), kDatabasePageBytes});
      expected.insert(expected.end(), page.begin(), page.end());
    }
    const ViewKind kind = is_copy ? ViewKind::kCopy : ViewKind::kCommitted;
    readers_.push_back({std::make_unique<PageStore::View>(Either().store, kind), expected});
  }

  void Drop() {
    leader().log.Drop();
    layers_.clear();
    encoded_count_ = 0;
    has_kept_ = false;
    kept_ = committed_;
  }

  // The old leader stops with its layers, and starts again.
  void ChangeLeader() {
    readers_.clear();
    CHECK_OK(FinishCheckpoint(leader().store.get()));
    CHECK_OK(MakeCheckpoint(leader().store.get()));
    CHECK_OK(leader_->Open(Secrecy::kReadable));
    std::swap(leader_, follower_);
    Drop();
  }

  Random random_;
  Node nodes_[2];
  Node* leader_ = &nodes_[0];
  Node* follower_ = &nodes_[1];
  std::deque<Reader> readers_;
  uint32_t index_ = 0;
  Database committed_;
  std::deque<ModelLayer> layers_;
  size_t encoded_count_ = 0;
  // What the leader's writer sees.
  Database kept_;
  bool has_kept_ = false;
};

TEST(PageLogModel, BothReplicasHaveTheBytesOfEachCommittedWrite) {
  for (uint64_t seed = 1; seed <= 20; seed += kStride) {
    World(seed).Run();
    if (CurrentTestFailed()) return Fail(__FILE__, __LINE__, "seed " + Show(seed));
  }
}

}  // namespace
}  // namespace clustor::test
