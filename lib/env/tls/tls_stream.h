// One stream: its bytes pass as they are until TLS begins, and through OpenSSL from then on.
// Small sends are gathered, so each transmission ends with at most one partly filled record.
//
// Invariants: what came before is never taken for secured; OpenSSL sees memory only, no socket. A
// handler destroys it from no call of its own but OnClosed, and, unless it begins TLS itself, sends
// nothing before it has heard OnConnected or bytes.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "lib/env/stream.h"
#include "lib/env/tls/tls_credentials.h"

struct bio_st;
struct ssl_st;

namespace storpool::env {

class TlsStream final : public Stream, public StreamHandler {
 public:
  // When TLS does, on an accepted stream.
  enum class Begins {
    kWhenTold,    // by StartTls
    kIfPeerDoes,  // with its first byte
    kAtOnce,      // who speaks in the clear is refused
  };

  // As the server.
  TlsStream(std::unique_ptr<Stream> accepted, CredentialsSource credentials, Begins begins)
      : source_(std::move(credentials)), begins_(begins), inner_(std::move(accepted)) {}
  // As the client: OnConnected comes when it is secured.
  TlsStream(Network& network, std::string_view address, CredentialsSource credentials,
            StreamHandler* handler)
      : source_(std::move(credentials)),
        handler_(handler),
        inner_(network.Connect(address, this)) {}
  ~TlsStream() override;
  // Before the first byte comes.
  void SetHandler(StreamHandler* handler) { handler_ = handler; }
  bool has_begun() const { return ssl_ != nullptr; }

  void Send(std::span<const uint8_t> bytes) override;
  void Send(Buffer buffer) override;
  absl::Status StartTls(std::span<const uint8_t> last) override;
  size_t unsent_bytes() const override { return gathered_bytes_ + inner_->unsent_bytes(); }
  void PauseReading() override { inner_->PauseReading(); }
  void ResumeReading() override { inner_->ResumeReading(); }
  void Acknowledge() override { inner_->Acknowledge(); }
  DetachedStream Detach() override;
  void Close() override;
  std::string peer_address() const override { return inner_->peer_address(); }
  TransportFigures transport() const override { return inner_->transport(); }
  bool is_encrypted() const override { return has_begun(); }
  std::string key_name() const override { return key_name_; }

  void OnConnected() override;
  void OnBytes(std::span<const uint8_t> bytes) override;
  std::span<uint8_t> DirectTarget() override;
  void OnFilled(size_t size_bytes) override { handler_->OnFilled(size_bytes); }
  void BeforeTransmit() override { SealGathered(); }
  void OnDrained() override { handler_->OnDrained(); }
  void OnClosed(const absl::Status& reason) override { Fail(reason); }

 private:
  static constexpr size_t kRecordBytes = 16384;

  bio_st* NewBio();
  absl::Status Begin();
  absl::Status OnFirstByte(uint8_t byte);
  void Receive();
  void Seal(std::span<const uint8_t> bytes);
  void SealGathered();
  void Fail(const absl::Status& reason);

  const CredentialsSource source_;
  Begins begins_ = Begins::kWhenTold;  // and so it is once the first byte has come
  StreamHandler* handler_ = nullptr;
  std::unique_ptr<Stream> inner_;
  bool closed_ = false;
  bool connecting_ = false;  // the handler waits for the end of the handshake
  bool has_gap_ = false;     // something could not be sent, so nothing more is
  // Since TLS has begun.
  std::shared_ptr<const TlsCredentials> credentials_;
  ssl_st* ssl_ = nullptr;
  std::string key_name_;               // The credentials set it, as the application data of `ssl_`.
  std::span<const uint8_t> incoming_;  // during OnBytes: what OpenSSL has not taken yet
  size_t gathered_bytes_ = 0;
  std::array<uint8_t, kRecordBytes> gathered_;  // plain text of the next record to send
  std::array<uint8_t, kRecordBytes> record_;    // plain text of a received one
};

}  // namespace storpool::env
