mkdir mnt lib
mount --bind mnt /mnt
mount --bind lib /var/lib
type_toml() {
  clustor start --config "$1" --cluster shop --node-id n1 --members n1=127.0.0.1:26021/127.0.0.1:26031
  clustor put greeting hello
  [[ $(clustor status) != *26032* ]]
  clustor snapshot create
  prints segment- find /mnt/nvme/clustor
  prints manifest find /mnt/bulk/clustor
}
